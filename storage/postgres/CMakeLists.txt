stepd_add_room(stepd_storage_postgres PCH store LIBRARIES stepd_exchange PkgConfig::libpq)
target_sources(stepd_storage_postgres PRIVATE backlogs/backlog_jobs.cpp batches/read_batch.cpp
  erasure/link_lines.cpp logs/log_rows.cpp pieces/piece_rows.cpp plans/prepared_statements.cpp)
target_sources(stepd_storage_postgres PRIVATE failures/claimed_jobs.cpp failures/lock_holders.cpp
  failures/lock_share.cpp failures/sqlstates.cpp)
target_sources(stepd_storage_postgres PRIVATE sharing/batch_access.cpp sharing/log_tail.cpp
  sharing/sharing_policy.cpp)
target_sources(stepd_storage_postgres PRIVATE migrations/list.cpp)
set_source_files_properties(migrations/list.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
