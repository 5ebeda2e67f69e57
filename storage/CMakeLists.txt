stepd_add_room(stepd_exchange PCH store LIBRARIES stepd_model)
add_subdirectory(exports)
add_subdirectory(memory)
add_subdirectory(postgres)
add_subdirectory(sqlite)
add_subdirectory(move)

add_library(stepd_storage INTERFACE)
target_link_libraries(stepd_storage INTERFACE stepd_storage_memory stepd_storage_postgres
  stepd_storage_sqlite stepd_storage_move)
