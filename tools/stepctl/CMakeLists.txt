include(GNUInstallDirs)
set(CMAKE_INTERPROCEDURAL_OPTIMIZATION OFF)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.cpp)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/main.cpp)

# All of stepctl but main(), so that the tests reach its parts.
add_library(stepd_stepctl STATIC ${sources})
target_link_libraries(stepd_stepctl PUBLIC stepd_endpoint stepd_operations stepd_text
  Threads::Threads PRIVATE stepd_linkage stepd_version Poco::NetSSL CLI11::CLI11 OpenSSL::Crypto
  PkgConfig::yaml)
stepd_use_pch(stepd_stepctl plain)
stepd_group_sources(stepd_stepctl 30)

# What `plugin new` and `init` write is part of the program.
set(template_folder ${PROJECT_SOURCE_DIR}/sdk/template)
set(plain_names ../CMakeLists.txt README.md my_plugin.hpp my_plugin.cpp my_plugin_test.cpp)
set(saga_names ${plain_names})
set(python_names README.md app.py test_app.py)
set(node_names README.md package.json app.mjs app.test.mjs)
set(go_names README.md go.mod app.go app_test.go)
foreach(kind plain saga python node go)
  set(${kind}_files)
  foreach(file ${${kind}_names})
    cmake_path(SET file NORMALIZE ${kind}/${file})
    cmake_path(GET file FILENAME name)
    file(READ ${template_folder}/${file} text)
    string(APPEND ${kind}_files "\n      {\"${name}\", R\"template(${text})template\"},")
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${template_folder}/${file})
  endforeach()
endforeach()
configure_file(commands/plugin_template.cpp.in plugin_template.cpp @ONLY)
target_sources(stepd_stepctl PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/plugin_template.cpp)

add_executable(stepctl main.cpp)
target_link_libraries(stepctl PRIVATE stepd_commit_version stepd_stepctl)
install(TARGETS stepctl RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})

# stepctl writes its own completion scripts: they know every flag it has.
set(completions)
foreach(shell bash zsh fish)
  set(script ${CMAKE_CURRENT_BINARY_DIR}/completion.${shell})
  add_custom_command(OUTPUT ${script} COMMAND stepctl completion ${shell} > ${script}
    DEPENDS stepctl VERBATIM)
  list(APPEND completions ${script})
endforeach()
add_custom_target(stepctl_completions ALL DEPENDS ${completions})
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/completion.bash RENAME stepctl
  DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
# Debian's zsh looks into the first of these below /usr/local, and into the second below /usr.
foreach(folder site-functions vendor-completions)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/completion.zsh RENAME _stepctl
    DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/${folder})
endforeach()
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/completion.fish RENAME stepctl.fish
  DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
