stepd_add_room(stepd_runtime
  LIBRARIES stepd_engine stepd_schedule stepd_plugin_host stepd_storage Threads::Threads)
