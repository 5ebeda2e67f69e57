# stepctl and the bench.
add_subdirectory(stepctl)
add_subdirectory(bench)
add_subdirectory(bench/connectors EXCLUDE_FROM_ALL)
