# CMakePresets.json chooses among the tests by these labels:
#
#   system        drives the real programs; most of its time is spent waiting
#   core          a system test that tools/test runs; it needs no connector and no server
#   integration   runs only with --integration
#   dev, release  runs only on that build
#   simulation    runs on the release build with --full
#   threads       also runs under the thread sanitizer with --threads
#   more_threads  likewise, in a long run
#   long          runs only in a long run: on dev, or on the release build if labelled so too
#   images        tests deploy/ on the release build in a long run; needs `tools/setup images`
#   long_in_dev   runs on the release build, and on dev only in a long run
#   full_in_release  runs on the release build only with --full

# These targets build what the tests of those labels need.
add_custom_target(release_tests)
add_custom_target(simulation_tests)
add_custom_target(long_release_tests)
add_custom_target(threaded_tests)
add_custom_target(more_threaded_tests)

# stepd_add_test_plugin(<name> <source>...): a plugin in C++ that only tests load.
function(stepd_add_test_plugin name)
  set(CMAKE_INTERPROCEDURAL_OPTIMIZATION OFF)
  stepd_add_plugin(${name} ${ARGN})
  stepd_use_pch(${name} plugin)
endfunction()

# The speed of a helper program does not matter.
function(stepd_compile_quickly target)
  target_compile_options(${target} PRIVATE -O0)
  set_target_properties(${target} PROPERTIES INTERPROCEDURAL_OPTIMIZATION OFF)
endfunction()

include(unit_tests.cmake)
# The integration run configures the connectors, so the default run builds none of these tests.
if(STEPD_CONNECTORS)
  include(connector_tests.cmake)
  include(search_tests.cmake)
endif()
add_subdirectory(fuzz)
include(checks.cmake)
include(system_tests.cmake)
