# stepd_add_plugin(<name> <source>...)
#
# Makes the target <name>, a plugin <name>.so, from C++ or C sources. It exports stepd_plugin_v1
# alone and binds nothing of its host but the C and C++ libraries. Anything else it needs is linked
# as usual: target_link_libraries(<name> PRIVATE ...). Shared libraries that are not the system's
# are copied to <name>.libs/ beside it, unless STEPD_BUNDLE_LIBRARIES is OFF.
#
# stepd_plugin_json is Boost.JSON as a static library, hidden and position-independent. It is built
# here, once per build tree, rather than shipped, so that it always fits the Boost headers, the
# compiler and the sanitizer that the plugins themselves are built with.

set(STEPD_CMAKE_DIR ${CMAKE_CURRENT_LIST_DIR})

# The target keeps the project's language standard if that is C++20 or later.
function(stepd_require_cxx_20 target)
  get_property(languages GLOBAL PROPERTY ENABLED_LANGUAGES)
  if("CXX" IN_LIST languages
      AND (CMAKE_CXX_STANDARD OR NOT CMAKE_CXX_FLAGS MATCHES "-std=(c|gnu)\\+\\+2"))
    target_compile_features(${target} PRIVATE cxx_std_20)
  endif()
endfunction()

function(stepd_provide_json)
  if(TARGET stepd_plugin_json)
    return()
  endif()
  # CMake's own module warns from version 3.30 on, but only it finds headers without a package.
  find_package(Boost 1.81 CONFIG QUIET)
  if(NOT Boost_FOUND)
    find_package(Boost 1.81 REQUIRED)
  endif()
  add_library(stepd_plugin_json STATIC EXCLUDE_FROM_ALL ${STEPD_CMAKE_DIR}/json.cpp)
  target_link_libraries(stepd_plugin_json PUBLIC Boost::headers)
  stepd_require_cxx_20(stepd_plugin_json)
  # With link-time optimisation, the link of each plugin would compile this library again.
  set_target_properties(stepd_plugin_json PROPERTIES
    INTERPROCEDURAL_OPTIMIZATION OFF
    CXX_VISIBILITY_PRESET hidden
    VISIBILITY_INLINES_HIDDEN ON
    POSITION_INDEPENDENT_CODE ON)
endfunction()

# stepd::testing is what an author's tests of steps link: <stepd/testing/rehearsal.hpp>.
function(stepd_provide_testing)
  if(TARGET stepd_testing)
    return()
  endif()
  stepd_provide_json()
  add_library(stepd_testing INTERFACE)
  add_library(stepd::testing ALIAS stepd_testing)
  target_link_libraries(stepd_testing INTERFACE stepd::sdk stepd_plugin_json)
  target_compile_features(stepd_testing INTERFACE cxx_std_20)
endfunction()

# stepd::client is what an application links that submits jobs: <stepd/client/client.hpp>. Whoever
# calls this has found CURL. An application that has Boost.JSON of its own keeps it: two copies do
# not link.
function(stepd_provide_client)
  if(TARGET stepd_client)
    return()
  endif()
  stepd_provide_json()
  add_library(stepd_client INTERFACE)
  add_library(stepd::client ALIAS stepd_client)
  target_link_libraries(stepd_client INTERFACE stepd::sdk CURL::libcurl
    $<IF:$<TARGET_EXISTS:Boost::json>,Boost::json,stepd_plugin_json>)
  target_compile_features(stepd_client INTERFACE cxx_std_17)
endfunction()

# A sanitizer's symbols come from the program that loads the plugin.
function(stepd_is_sanitized result)
  string(TOUPPER "${CMAKE_BUILD_TYPE}" type)
  set(flags "${CMAKE_C_FLAGS} ${CMAKE_CXX_FLAGS} ${CMAKE_C_FLAGS_${type}} \
${CMAKE_CXX_FLAGS_${type}} ${CMAKE_MODULE_LINKER_FLAGS}")
  string(FIND "${flags}" "-fsanitize=" found)
  if(found EQUAL -1)
    set(${result} FALSE PARENT_SCOPE)
  else()
    set(${result} TRUE PARENT_SCOPE)
  endif()
endfunction()

# The run path is a DT_RPATH, which also serves the libraries' own dependencies. stepctl dev waits
# while <name>.so.linking exists, so that it never runs a new plugin with old libraries.
function(stepd_bundle_libraries name)
  # The plugins of stepd itself use the libraries of its packages.
  if(CMAKE_CROSSCOMPILING OR PROJECT_NAME STREQUAL "stepd"
      OR (DEFINED STEPD_BUNDLE_LIBRARIES AND NOT STEPD_BUNDLE_LIBRARIES))
    return()
  endif()
  set(folder $<TARGET_FILE_BASE_NAME:${name}>.libs)
  foreach(property BUILD_RPATH INSTALL_RPATH)
    get_property(others TARGET ${name} PROPERTY ${property})
    set_property(TARGET ${name} PROPERTY ${property} "$ORIGIN/${folder}" ${others})
  endforeach()
  target_link_options(${name} PRIVATE -Wl,--disable-new-dtags)
  add_custom_command(TARGET ${name} PRE_LINK VERBATIM
    COMMAND ${CMAKE_COMMAND} -E touch $<TARGET_FILE:${name}>.linking)
  add_custom_command(TARGET ${name} POST_BUILD VERBATIM
    COMMAND ${CMAKE_COMMAND} -D PLUGIN=$<TARGET_FILE:${name}>
      -D FOLDER=$<TARGET_FILE_DIR:${name}>/${folder} -P ${STEPD_CMAKE_DIR}/bundle_libraries.cmake)
endfunction()

# The SDK's fixed code is a source of each plugin, so that it gets that target's own options, such
# as its C++ ABI. The many plugins of stepd itself share a precompiled header instead.
function(stepd_compile_sdk_separately name)
  if(PROJECT_NAME STREQUAL "stepd")
    return()
  endif()
  target_compile_definitions(${name} PRIVATE STEPD_SEPARATE_COMPILATION)
  target_sources(${name} PRIVATE ${STEPD_CMAKE_DIR}/sdk.cpp)
  set_source_files_properties(${STEPD_CMAKE_DIR}/sdk.cpp PROPERTIES
    SKIP_PRECOMPILE_HEADERS ON SKIP_UNITY_BUILD_INCLUSION ON)
endfunction()

function(stepd_add_plugin name)
  set(sources ${ARGN})
  if(NOT sources)
    message(FATAL_ERROR "stepd_add_plugin(${name}): names no source file")
  endif()
  add_library(${name} MODULE ${sources})
  target_link_libraries(${name} PRIVATE stepd::sdk)
  list(FILTER sources EXCLUDE REGEX "\\.c$")
  if(sources)
    stepd_provide_json()
    target_link_libraries(${name} PRIVATE stepd_plugin_json)
    stepd_compile_sdk_separately(${name})
  endif()
  stepd_require_cxx_20(${name})
  set_target_properties(${name} PROPERTIES
    PREFIX ""
    SUFFIX ".so"
    C_VISIBILITY_PRESET hidden
    CXX_VISIBILITY_PRESET hidden
    VISIBILITY_INLINES_HIDDEN ON
    LINK_DEPENDS ${STEPD_CMAKE_DIR}/plugin.map)
  target_link_options(${name} PRIVATE
    -Wl,--version-script=${STEPD_CMAKE_DIR}/plugin.map -Wl,-z,now -Wl,-z,nodelete)
  stepd_bundle_libraries(${name})
  stepd_is_sanitized(sanitized)
  if(NOT sanitized)
    target_link_options(${name} PRIVATE -Wl,-z,defs)
  endif()
endfunction()

# A program of stepd's: built in this tree, or installed beside this SDK or on the path.
function(stepd_find_program variable name test)
  if(TARGET ${name})
    set(${variable} $<TARGET_FILE:${name}> PARENT_SCOPE)
    return()
  endif()
  find_program(${variable} ${name} HINTS ${STEPD_CMAKE_DIR}/../../../bin)
  if(NOT ${variable})
    message(FATAL_ERROR "stepd_add_job_test(${test}): there is no program ${name}: install stepd, "
      "or say where it is with -D ${variable}=FILE")
  endif()
endfunction()

# stepd_add_job_test(<name> JOB <file> PLUGINS <target>... [REAL] [FIRST <file>...]
#                    [OUTPUTS <file>] [CONFIG <file>])
#
# A test that plays every way the job in the file can take, in a daemon of its own with these
# plugins (stepctl job test). It fails when a promise is broken or arguments are bad, with the table
# of those paths. REAL: the steps' own code runs, and it fails when one is at fault, too. FIRST:
# jobs that run before, and must succeed. OUTPUTS: what steps return, by step; with REAL these are
# not called. CONFIG: the configuration. HOME and XDG_DATA_HOME are a folder that is gone
# afterwards.
function(stepd_add_job_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "REAL" "JOB;OUTPUTS;CONFIG" "PLUGINS;FIRST")
  if(NOT arg_JOB OR NOT arg_PLUGINS OR arg_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "stepd_add_job_test(${name}): needs JOB <file> and PLUGINS <target>... "
      "and knows nothing of: ${arg_UNPARSED_ARGUMENTS}")
  endif()
  stepd_find_program(STEPD_PROGRAM stepd ${name})
  stepd_find_program(STEPCTL_PROGRAM stepctl ${name})
  set(options)
  if(arg_REAL)
    list(APPEND options --real)
  endif()
  foreach(file IN LISTS arg_FIRST)
    cmake_path(ABSOLUTE_PATH file BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
    list(APPEND options --first ${file})
  endforeach()
  foreach(option OUTPUTS CONFIG)
    if(arg_${option})
      cmake_path(ABSOLUTE_PATH arg_${option} BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
      string(TOLOWER --${option} flag)
      list(APPEND options ${flag} ${arg_${option}})
    endif()
  endforeach()
  foreach(plugin IN LISTS arg_PLUGINS)
    list(APPEND options $<TARGET_FILE:${plugin}>)
  endforeach()
  cmake_path(ABSOLUTE_PATH arg_JOB BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  add_test(NAME ${name} COMMAND ${STEPD_CMAKE_DIR}/job_test.sh ${STEPD_PROGRAM} ${STEPCTL_PROGRAM}
    ${arg_JOB} ${options})
endfunction()
