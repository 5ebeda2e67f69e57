# Every preset declares all tests. CMakePresets.json chooses among them by these labels:
#
#   system        drives the real programs; most of its time is spent waiting
#   dev, release  runs only on that build
#   simulation    runs on the release build in a full run
#   threads       also runs under the thread sanitizer in a full run
#   more_threads  likewise, in a long run
#   long          runs only in a long run: on dev, or on the release build if labelled so too
#   images        tests deploy/ on the release build in a long run; needs `tools/setup images`
#   long_in_dev   runs on the release build, and on dev only in a long run

# These targets build what the tests of those labels need.
add_custom_target(release_tests)
add_custom_target(simulation_tests)
add_custom_target(long_release_tests)
add_custom_target(threaded_tests)
add_custom_target(more_threaded_tests)

# A wrapper such as pyenv's takes longer to start than Python, so tests run the interpreter itself.
execute_process(COMMAND ${Python3_EXECUTABLE} -c "import sys; print(sys.executable, end='')"
  OUTPUT_VARIABLE Python3_EXECUTABLE COMMAND_ERROR_IS_FATAL ANY)

# stepd_add_test_plugin(<name> <source>...): a plugin in C++ that only tests load.
function(stepd_add_test_plugin name)
  set(CMAKE_INTERPROCEDURAL_OPTIMIZATION OFF)
  stepd_add_plugin(${name} ${ARGN})
  stepd_use_pch(${name} plugin)
  stepd_optimise_lightly(${name})
endfunction()

include(unit_tests.cmake)
include(checks.cmake)
include(system_tests.cmake)
