add_executable(stepd-bench main.cpp calls.cpp floor.cpp letter_floor.cpp letters.cpp limits.cpp
  measured_daemon.cpp measures.cpp search.cpp shapes.cpp socket_client.cpp starts.cpp
  transactions.cpp trial.cpp webhooks.cpp)
# SQLite comes with stepd_storage. SQLite3::SQLite3 would replace it with the slower shared library.
target_link_libraries(stepd-bench PRIVATE stepd_client stepd_storage stepd_contained stepd_runtime
  CLI11::CLI11 Threads::Threads)
stepd_use_pch(stepd-bench engine)
stepd_group_sources(stepd-bench 30)
add_executable(stepd-bench-load load.c)
target_link_libraries(stepd-bench-load PRIVATE ${CMAKE_DL_LIBS})
add_dependencies(stepd-bench stepd-bench-load)
add_executable(stepd-bench-claims claims.cpp)
target_link_libraries(stepd-bench-claims PRIVATE stepd_storage_postgres)
stepd_use_pch(stepd-bench-claims store)
add_library(stepd-bench-counters MODULE counters.c)
target_link_libraries(stepd-bench-counters PRIVATE ${CMAKE_DL_LIBS})
stepd_add_plugin(stepd-bench-function function.cpp)
stepd_use_pch(stepd-bench-function plugin)
set_target_properties(stepd-bench-function PROPERTIES INTERPROCEDURAL_OPTIMIZATION OFF)
add_executable(stepd-bench-relay relay.cpp)
target_link_libraries(stepd-bench-relay PRIVATE Threads::Threads)
