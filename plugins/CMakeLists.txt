# Bundled step plugins, each also an example.
set(CMAKE_LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/plugins)
set(CMAKE_INTERPROCEDURAL_OPTIMIZATION OFF)

# stepd_add_bundled_plugin(<name> <source>...): a plugin as its author would build it, with the
# project's warnings, installed into the folder the daemon looks into.
function(stepd_add_bundled_plugin name)
  stepd_add_plugin(${name} ${ARGN})
  if(ARGN MATCHES "\\.c$")
    target_compile_options(${name} PRIVATE -Wall -Wextra -Wpedantic -Wconversion -Wshadow)
  else()
    stepd_use_pch(${name} plugin)
    # GNU ld does not return to an archive for the plugin's libraries that follow it.
    target_sources(${name} PRIVATE $<TARGET_OBJECTS:stepd_plugin_json>)
  endif()
  install(TARGETS ${name} LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR}/stepd/plugins)
endfunction()

# stepd_add_plugin_library(<name> <source>...): a plugin's code without its entry point, for tests
# and other plugins to link.
function(stepd_add_plugin_library name)
  add_library(${name} STATIC ${ARGN})
  target_link_libraries(${name} PRIVATE stepd::sdk)
  set_target_properties(${name} PROPERTIES
    CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
  stepd_use_pch(${name} plugin)
  stepd_group_sources(${name} 16)
endfunction()

add_subdirectory(files)
foreach(folder archive bank demo dtm factor hash http long_request message orders plain_c program
    rows wait)
  add_subdirectory(${folder})
endforeach()
if(STEPD_CONNECTORS)
  foreach(folder brokers databases grpc mail mongodb remote sms)
    add_subdirectory(${folder})
  endforeach()
else()
  # A daemon would load what an earlier configuration has left in the plugins folder.
  foreach(name grpc kafka mail mariadb mongodb mqtt nats postgres rabbitmq redis remote sms sqlite)
    file(REMOVE ${CMAKE_LIBRARY_OUTPUT_DIRECTORY}/${name}.so)
  endforeach()
endif()
