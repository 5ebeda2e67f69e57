# Four hosts on one PostgreSQL. A round deals each kind of failure once.
set(storm ${Python3_EXECUTABLE} ${CMAKE_CURRENT_LIST_DIR}/cluster_storm.py ${CMAKE_BINARY_DIR})
add_test(NAME "crash/N1 N4 N5 N6: four hosts move money through every kind of failure"
  COMMAND ${storm} --rounds 1)
set_tests_properties("crash/N1 N4 N5 N6: four hosts move money through every kind of failure"
  PROPERTIES TIMEOUT 600 COST 950 LABELS storm)
add_test(NAME "long/N1 N4 N5 N6: four hosts move money through twenty rounds of failures"
  COMMAND ${storm} --rounds 20)
set_tests_properties("long/N1 N4 N5 N6: four hosts move money through twenty rounds of failures"
  PROPERTIES TIMEOUT 7200 LABELS long)
add_test(NAME "crash/the judge of the cluster storm finds every planted fault"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/end_to_end/witness_plugin.py
          --self-test)
