include(GNUInstallDirs)

# All but main: the tests link it too.
stepd_add_room(stepd_daemon FOLDERS *
  LIBRARIES stepd_api stepd_workshop stepd_plugin_worker CLI11::CLI11)
target_compile_definitions(stepd_daemon PRIVATE
  STEPD_PLUGINS_FROM_PROGRAM="../${CMAKE_INSTALL_LIBDIR}/stepd/plugins")

add_executable(stepd main.cpp)
# Values are made on one thread and dropped on another, job by job: glibc's own allocator spends a
# third of the processor's time on that. The sanitizers bring an allocator of their own.
if(CMAKE_BUILD_TYPE STREQUAL "Release")
  pkg_check_modules(jemalloc REQUIRED IMPORTED_TARGET GLOBAL jemalloc>=5.3)  # for main.cpp
  target_link_libraries(stepd PRIVATE PkgConfig::jemalloc)
endif()
target_link_libraries(stepd PRIVATE stepd_commit_version stepd_daemon)
stepd_use_pch(stepd engine)
add_dependencies(stepd stepd-plugin)  # what it runs plugins in
install(TARGETS stepd RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
# The unit names the program where it is installed, and that is known only then. systemd looks into
# lib, whatever the libdir of this architecture is.
foreach(unit stepd.service stepd-worker.service stepd-backup.service stepd-backup.timer)
  install(CODE "set(bin_folder \${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR})
configure_file(${CMAKE_CURRENT_SOURCE_DIR}/${unit}.in ${CMAKE_CURRENT_BINARY_DIR}/${unit} @ONLY)")
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${unit} DESTINATION lib/systemd/system)
endforeach()
