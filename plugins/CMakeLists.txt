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
  stepd_group_sources(${name} 12)
endfunction()

add_subdirectory(bank)
add_subdirectory(brokers)
add_subdirectory(databases)
add_subdirectory(demo)
add_subdirectory(dtm)
add_subdirectory(factor)
add_subdirectory(grpc)
add_subdirectory(hash)
add_subdirectory(http)
add_subdirectory(long_request)
add_subdirectory(mail)
add_subdirectory(message)
add_subdirectory(mongodb)
add_subdirectory(orders)
add_subdirectory(plain_c)
add_subdirectory(program)
add_subdirectory(sms)
add_subdirectory(remote)
add_subdirectory(wait)
