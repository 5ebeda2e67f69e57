set(sqlite3 SQLite3::SQLite3)
if(STEPD_STATIC_LIBRARIES AND sqlite3_archive)
  set(sqlite3 ${sqlite3_archive} m ${CMAKE_DL_LIBS})
endif()
stepd_add_room(stepd_storage_sqlite PCH store LIBRARIES stepd_exchange ${sqlite3} Threads::Threads)
target_sources(stepd_storage_sqlite PRIVATE disk/commit_count.cpp disk/file_space.cpp
  disk/log_rewrite.cpp disk/reserve.cpp erasure/link_lines.cpp logs/log_rows.cpp
  pieces/piece_rows.cpp)
target_sources(stepd_storage_sqlite PRIVATE migrations/list.cpp)
set_source_files_properties(migrations/list.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
