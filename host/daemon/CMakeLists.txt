include(GNUInstallDirs)

# All but main: the tests link it too.
stepd_add_room(stepd_daemon LIBRARIES stepd_dtm_grpc stepd_workshop stepd_contained stepd_cluster
  stepd_storage_move stepd_storage_postgres stepd_storage_sqlite stepd_version stepd_workers
  stepd_exports stepd_plugin_worker
  spdlog::spdlog PkgConfig::tomlplusplus CLI11::CLI11 Poco::NetSSL)
file(GLOB tables CONFIGURE_DEPENDS tables/*.cpp)
target_sources(stepd_daemon PRIVATE
  worker/program_watcher.cpp worker/refused_files.cpp worker/served_plugins.cpp
  worker/init_process.cpp worker/worker_command.cpp worker/health_checks.cpp
  deploy/file_changes.cpp deploy/plugin_changes.cpp
  egress/cluster_listeners.cpp egress/egress_config.cpp egress/token_free_listeners.cpp
  files/file_plugins.cpp files/files_groups.cpp files/job_folders.cpp files/shared_folder.cpp
  functions/function_registry.cpp functions/hello_gate.cpp sources/source_router.cpp
  downgrade/downgrade.cpp downgrade/newer_records.cpp
  downgrade/hand_back.cpp sources/outbox_claims.cpp sources/subscription_wait.cpp
  sources/unheard_messages.cpp
  integrity/copy_check.cpp integrity/job_scan.cpp integrity/ungranted_definitions.cpp
  integrity/damaged_records.cpp monitoring/otlp.cpp monitoring/span_export.cpp
  monitoring/backup_schedule.cpp monitoring/host_reports.cpp monitoring/problems.cpp
  monitoring/client_certificates.cpp reload/secret_watch.cpp
  monitoring/startup_probes.cpp reload/config_changes.cpp reload/config_reloader.cpp ${tables})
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
install(FILES monitoring/alerts.yml monitoring/grafana.json
  DESTINATION ${CMAKE_INSTALL_DATADIR}/stepd)
