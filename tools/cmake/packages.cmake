# The Debian packages of tools/package: `stepd`, the daemon with its tools and plugins,
# `stepd-dev`, the SDK, and `stepd-examples`, the plugins that production must not load.
set(CPACK_GENERATOR DEB)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_ALL stepd sdk examples)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
# Every build writes the version to this file, with the dependency of stepd-examples on stepd.
set(CPACK_PROJECT_CONFIG_FILE ${PROJECT_BINARY_DIR}/base/version/package_version.cmake)
# With DESTDIR the files know where they will lie: the systemd unit names the program.
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE
  GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_STRIP_FILES ON)
# Debian's C++ runtime is too old, so the package stepd gets that of the compiler.
set(CPACK_PRE_BUILD_SCRIPTS ${PROJECT_BINARY_DIR}/bundle_gcc_runtime.cmake)
file(CONFIGURE OUTPUT ${CPACK_PRE_BUILD_SCRIPTS} @ONLY CONTENT [[
if(CPACK_COMPONENTS_ALL MATCHES "stepd")
  execute_process(COMMAND "@Python3_EXECUTABLE@" -B
    "@PROJECT_SOURCE_DIR@/tools/portable/gcc_runtime.py" "${CPACK_TEMPORARY_DIRECTORY}/stepd/usr"
    COMMAND_ERROR_IS_FATAL ANY)
endif()
]])
set(CPACK_PACKAGE_CONTACT "the stepd authors <stepd@localhost>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "")  # each has its own

set(CPACK_DEBIAN_STEPD_PACKAGE_NAME stepd)
set(CPACK_DEBIAN_STEPD_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_STEPD_PACKAGE_SHLIBDEPS ON)
# No library that speaks TLS needs to know whom to trust; the steps that do would trust nobody.
set(CPACK_DEBIAN_STEPD_PACKAGE_DEPENDS "adduser, ca-certificates, libpq5 (>= 14), tzdata")
# Where names such as US/Eastern have a package of their own, tools/setup has installed it.
execute_process(COMMAND dpkg-query --search /usr/share/zoneinfo/US/Eastern
  OUTPUT_VARIABLE zone_owner ERROR_QUIET)
if(zone_owner MATCHES "^tzdata-legacy")
  string(APPEND CPACK_DEBIAN_STEPD_PACKAGE_DEPENDS ", tzdata-legacy")
endif()
set(CPACK_DEBIAN_STEPD_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_STEPD_PACKAGE_CONTROL_EXTRA postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_STEPD_PACKAGE_CONTROL_EXTRA
  PREPEND ${PROJECT_SOURCE_DIR}/host/daemon/debian/)
set(CPACK_DEBIAN_STEPD_DESCRIPTION "durable job host whose steps are plugins
Records jobs on disk before it acts on them, and runs their steps until each
has succeeded or is undone, whatever crashes meanwhile. With the command line
client stepctl and the bundled plugins.")

set(CPACK_DEBIAN_SDK_PACKAGE_NAME stepd-dev)
set(CPACK_DEBIAN_SDK_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_SDK_PACKAGE_ARCHITECTURE all)
set(CPACK_DEBIAN_SDK_PACKAGE_RECOMMENDS "cmake (>= 4.4), g++ (>= 4:16), stepd")
# For sqlite_barrier.hpp, and for the client, alone.
set(CPACK_DEBIAN_SDK_PACKAGE_SUGGESTS "libsqlite3-dev, libcurl4-openssl-dev")
set(CPACK_DEBIAN_SDK_DESCRIPTION "headers and CMake functions for plugins of stepd
A plugin is a shared library that offers step types to stepd, the durable job
host. With what it takes to rehearse them in tests.")

set(CPACK_DEBIAN_EXAMPLES_PACKAGE_NAME stepd-examples)
set(CPACK_DEBIAN_EXAMPLES_PACKAGE_SECTION devel)
set(CPACK_DEBIAN_EXAMPLES_PACKAGE_REPLACES stepd)  # which contained some of them
set(CPACK_DEBIAN_EXAMPLES_DESCRIPTION "example plugins for stepd
The plugins demo, hash and orders, which the manual uses. Not for production:
demo can crash its process on request, hash reads any file for any tenant, and
orders subscribes to orders.* messages.")
include(CPack)

# What Debian wants to find of every package.
include(GNUInstallDirs)
set(changes ${CMAKE_CURRENT_BINARY_DIR}/changelog.gz)
# file(ARCHIVE_CREATE) of CMake 4.4 fails for the format `raw`.
execute_process(COMMAND gzip -9 --no-name INPUT_FILE ${PROJECT_SOURCE_DIR}/CHANGELOG.md
  OUTPUT_FILE ${changes} COMMAND_ERROR_IS_FATAL ANY)
foreach(component IN LISTS CPACK_COMPONENTS_ALL)
  string(TOUPPER ${component} upper)
  set(folder ${CMAKE_INSTALL_DATADIR}/doc/${CPACK_DEBIAN_${upper}_PACKAGE_NAME})
  install(FILES LICENSE RENAME copyright DESTINATION ${folder} COMPONENT ${component})
  install(FILES ${changes} DESTINATION ${folder} COMPONENT ${component})
endforeach()

# The manual with the files that it uses, at the same relative paths as in the tree.
set(pages ${CMAKE_INSTALL_DATADIR}/doc/stepd)
file(GLOB_RECURSE manual_files RELATIVE ${PROJECT_SOURCE_DIR} CONFIGURE_DEPENDS
  docs/* deploy/*.yaml plugins/*.json plugins/*.toml plugins/*.proto plugins/remote/example/*)
list(FILTER manual_files EXCLUDE REGEX "/(__pycache__|build)/")
list(APPEND manual_files README.md CHANGELOG.md host/core/engine/RULES.md
  host/api/dashboard/dashboard.png)
foreach(file IN LISTS manual_files)
  set(installed_${file} ${pages}/${file})
endforeach()
set(installed_sdk/README.md ${CMAKE_INSTALL_DATADIR}/doc/stepd-dev/README.md)

# Installs a page whose links name the others as they are installed; of a link to what is not, the
# words stay.
function(stepd_install_page page component)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${page})
  get_filename_component(source_folder ${PROJECT_SOURCE_DIR}/${page} DIRECTORY)
  get_filename_component(folder ${installed_${page}} DIRECTORY)
  file(READ ${page} rest)
  set(text "")
  while(rest MATCHES "\\[([^]]+)\\]\\(([^)#: ]+)(#[^)]*)?\\)")
    set(link "${CMAKE_MATCH_0}")
    set(words "${CMAKE_MATCH_1}")
    set(anchor "${CMAKE_MATCH_3}")
    get_filename_component(target "${CMAKE_MATCH_2}" ABSOLUTE BASE_DIR ${source_folder})
    file(RELATIVE_PATH target ${PROJECT_SOURCE_DIR} "${target}")
    if(DEFINED "installed_${target}")
      file(RELATIVE_PATH target /${folder} "/${installed_${target}}")
      set(words "[${words}](${target}${anchor})")
    endif()
    string(FIND "${rest}" "${link}" begin)
    string(SUBSTRING "${rest}" 0 ${begin} before)
    string(APPEND text "${before}${words}")
    string(LENGTH "${before}${link}" end)
    string(SUBSTRING "${rest}" ${end} -1 rest)
  endwhile()
  file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/pages/${page} "${text}${rest}")
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/pages/${page} DESTINATION ${folder}
    COMPONENT ${component})
endfunction()
foreach(file IN LISTS manual_files)
  cmake_path(GET installed_${file} PARENT_PATH folder)
  if(file MATCHES "\\.md$")
    stepd_install_page(${file} stepd)
  else()
    install(FILES ${file} DESTINATION ${folder})
  endif()
endforeach()
stepd_install_page(sdk/README.md sdk)

# The sample of the configuration page, with every line commented out.
file(READ ${PROJECT_SOURCE_DIR}/docs/reference/configuration.md sample)
string(FIND "${sample}" "```toml\n" begin)
math(EXPR begin "${begin} + 8")
string(SUBSTRING "${sample}" ${begin} -1 sample)
string(FIND "${sample}" "\n```" end)
string(SUBSTRING "${sample}" 0 ${end} sample)
string(REPLACE "\n" "\n#" sample "#${sample}\n")
string(REGEX REPLACE "#$" "" sample "${sample}")
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/stepd.toml "${sample}")
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/stepd.toml DESTINATION ${pages}/examples)
