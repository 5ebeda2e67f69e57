# Debian's shared library calls its own functions through the PLT, which slows every commit.
find_library(sqlite3_archive libsqlite3.a REQUIRED)
stepd_add_room(stepd_storage_sqlite PCH store
  LIBRARIES stepd_exchange ${sqlite3_archive} m Threads::Threads ${CMAKE_DL_LIBS})
target_sources(stepd_storage_sqlite PRIVATE disk/commit_count.cpp disk/file_space.cpp
  disk/log_rewrite.cpp disk/reserve.cpp logs/log_rows.cpp)
