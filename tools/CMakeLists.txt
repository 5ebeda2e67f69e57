# stepctl and the bench.
add_subdirectory(stepctl)
# The benchmarks measure the connectors too.
if(STEPD_BUILD_BENCHMARKS AND STEPD_CONNECTORS)
  add_subdirectory(bench)
  add_subdirectory(bench/connectors EXCLUDE_FROM_ALL)
endif()
