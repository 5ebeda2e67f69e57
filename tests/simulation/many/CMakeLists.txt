# The simulation without sanitizers, optimised, so that twenty thousand seeds fit into the suite;
# simulation_test looks at fewer of them with the sanitizers' eyes.
file(GLOB sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tests/simulation/*.cpp)
list(FILTER sources EXCLUDE REGEX "_test\\.cpp$")
add_executable(simulate simulate.cpp ${sources}
  ${PROJECT_SOURCE_DIR}/tests/transactions/transaction_story.cpp)
target_link_libraries(simulate PRIVATE stepd_planted)
stepd_use_pch(simulate engine)
add_dependencies(simulation_tests simulate)
set_source_files_properties(${PROJECT_SOURCE_DIR}/tests/transactions/transaction_story.cpp
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
stepd_group_sources(simulate 10)

add_test(NAME "simulation/D2: no story of the seeds 1 to 10000 breaks a promise"
  COMMAND simulate --from 1 --seeds 10000)
add_test(NAME "simulation/D2: no story of the seeds 10001 to 20000 breaks a promise"
  COMMAND simulate --from 10001 --seeds 10000)
add_test(NAME "simulation/D2: every planted bug is found by a story of chance"
  COMMAND simulate --planted --seeds 30000)
add_test(NAME "simulation/P2 P5 P6 P7 P9 P10 P11: no story of 2000 orders breaks a promise"
  COMMAND simulate --orders --from 0 --seeds 2000)
get_directory_property(tests TESTS)
set_tests_properties(${tests} PROPERTIES LABELS simulation TIMEOUT 600)
