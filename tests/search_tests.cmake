# The searches: seeded random stories and damage, and crashes at every commit. Each test needs the
# label `integration`, `simulation` or `long`, because the default run does not include this file.
add_subdirectory(simulation/many EXCLUDE_FROM_ALL)
stepd_add_test(enumeration RELEASE TOGETHER FULL LIBRARIES stepd_planted)
set_source_files_properties(enumeration/enumeration_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
stepd_add_test(hostile INTEGRATION LIBRARIES stepd_contained)
add_subdirectory(hostile)
stepd_add_test(simulation INTEGRATION FULL LIBRARIES stepd_planted)
foreach(folder limits sagas transactions)
  stepd_add_test(${folder} INTEGRATION FULL EXCEPT *planted* LIBRARIES stepd_planted)
endforeach()
stepd_add_test(flow INTEGRATION FULL EXCEPT *planted* *PostgreSQL LIBRARIES stepd_planted)
add_test(NAME "flow/on PostgreSQL" COMMAND flow_test ${must_match} *PostgreSQL)
set_tests_properties("flow/on PostgreSQL" PROPERTIES LABELS integration COST 300)
stepd_add_test(cluster INTEGRATION EXCEPT *planted* LIBRARIES stepd_cluster stepd_storage_memory)
# The cases with planted bugs test the random tests and not the product.
foreach(folder flow limits sagas transactions cluster)
  set(name "long/${folder}: random tests find the planted bugs")
  add_test(NAME ${name} COMMAND ${folder}_test ${must_match} *planted*)
  set_tests_properties(${name} PROPERTIES LABELS long)
endforeach()
add_test(NAME "long/B1: five hundred random trees obey their verbs on every store"
  COMMAND flow_test ${must_match} "B1: random verbs*")
set_tests_properties("long/B1: five hundred random trees obey their verbs on every store"
  PROPERTIES ENVIRONMENT STEPD_SEEDS=500 TIMEOUT 7200 LABELS long)
add_test(NAME "long/Q2: ten thousand random stories keep every limit"
  COMMAND limits_test ${must_match} "*random stories keep*")
set_tests_properties("long/Q2: ten thousand random stories keep every limit"
  PROPERTIES ENVIRONMENT STEPD_SEEDS=10000 TIMEOUT 7200 LABELS long)
add_test(NAME "long/N1: two thousand random stories of several hosts keep every rule"
  COMMAND cluster_test ${must_match} "*random stories of*")
set_tests_properties("long/N1: two thousand random stories of several hosts keep every rule"
  PROPERTIES ENVIRONMENT STEPD_SEEDS=2000 TIMEOUT 7200 LABELS long)
