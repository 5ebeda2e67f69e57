include(GNUInstallDirs)

stepd_add_room(stepd_contained
  LIBRARIES stepd_plugin_host PkgConfig::seccomp Threads::Threads ${CMAKE_DL_LIBS})
file(GLOB grouped_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*/*.cpp)
list(FILTER grouped_sources EXCLUDE REGEX "/throw_hook\\.cpp$")
target_sources(stepd_contained PRIVATE ${grouped_sources})

# What plugins run in lies where a program lies that nobody starts by hand, installed or not.
set(program_folder ${CMAKE_INSTALL_LIBEXECDIR}/stepd)
set_source_files_properties(plugin_program.cpp PROPERTIES COMPILE_DEFINITIONS
  STEPD_PLUGIN_PROGRAM_FROM_DAEMON="../${program_folder}/stepd-plugin")
add_executable(stepd-plugin main.cpp crash/throw_hook.cpp)
# The link-time optimiser must not merge the hook with the compiler's own declaration of it.
set_source_files_properties(crash/throw_hook.cpp PROPERTIES
  COMPILE_OPTIONS -fno-lto SKIP_PRECOMPILE_HEADERS ON SKIP_UNITY_BUILD_INCLUSION ON)
stepd_use_pch(stepd-plugin engine)
# Each library that it names costs every start of a plugin, used or not. The C++ library comes
# first: else copies of its functions are taken out of archives, each with its whole object file and
# all that this needs.
target_link_libraries(stepd-plugin PRIVATE stdc++ stepd_contained)
target_link_options(stepd-plugin PRIVATE LINKER:--as-needed,--export-dynamic-symbol=__cxa_throw)
set_target_properties(stepd-plugin PROPERTIES
  RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/${program_folder})
install(TARGETS stepd-plugin RUNTIME DESTINATION ${program_folder})
