stepd_add_room(stepd_runtime FOLDERS *
  LIBRARIES stepd_engine stepd_flow stepd_schedule stepd_call stepd_storage Threads::Threads)
