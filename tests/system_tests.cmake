# The tests that drive the real programs from Python.

# stepd_add_system_test(<name> <script> <argument>... [LABELS <label>...] [PROPERTIES ...]): the
# script gets the build folder as its first argument. Without the label `core`, it is an
# integration test.
function(stepd_add_system_test name script)
  cmake_parse_arguments(PARSE_ARGV 2 arg "" "" "LABELS;PROPERTIES")
  add_test(NAME "${name}"
    COMMAND ${Python3_EXECUTABLE} ${script} ${CMAKE_BINARY_DIR} ${arg_UNPARSED_ARGUMENTS})
  set(labels system ${arg_LABELS})
  if(NOT "core" IN_LIST labels)
    list(APPEND labels integration)
  endif()
  set_tests_properties("${name}" PROPERTIES
    TIMEOUT 240 SKIP_RETURN_CODE 77 LABELS "${labels}" ${arg_PROPERTIES})
endfunction()

foreach(module carts features multi_waits ordinary_types routing talker wallet witness)
  stepd_add_test_plugin(${module} end_to_end/modules/${module}.cpp)
endforeach()
foreach(build 1 2)
  stepd_add_plugin(check_plugin_${build} workers/check_plugin.c)
  target_compile_definitions(check_plugin_${build} PRIVATE BUILD=${build} _POSIX_C_SOURCE=200809L)
endforeach()
stepd_add_test_plugin(released_functions released/upgrade/functions.cpp)
# Tests replace the version in these files' bytes, which an optimiser would split into instructions.
foreach(module checkout forwarding imaging instances notes plain)
  stepd_add_plugin(${module} end_to_end/modules/${module}.cpp)
  target_compile_options(${module} PRIVATE -O0)
  set_target_properties(${module} PROPERTIES INTERPROCEDURAL_OPTIMIZATION OFF)
endforeach()
stepd_add_plugin(leaky end_to_end/modules/leaky.cpp)
add_subdirectory(manual)
if(STEPD_CONNECTORS)
  add_subdirectory(clients)
endif()
include(crash/storms.cmake)
include(end_to_end/cases.cmake)
include(workers/scenarios.cmake)
foreach(list IN LISTS case_lists)
  if(unmatched_${list})
    message(FATAL_ERROR "tests/end_to_end: in ${list}, no test matches: ${unmatched_${list}}")
  endif()
endforeach()
include(functions/functions.cmake)
foreach(setup sqlite postgres two_hosts)
  stepd_add_system_test(
    "guarantees/C3 G3 G4 S1: generated stories lose nothing and keep their winners on ${setup}"
    ${CMAKE_CURRENT_SOURCE_DIR}/guarantees/stories.py ${setup}
    LABELS release PROPERTIES TIMEOUT 1200 COST 1000)
endforeach()
stepd_add_system_test(install/portable ${CMAKE_CURRENT_SOURCE_DIR}/install/portable_test.py
  LABELS release)
stepd_add_system_test(install/getting_started
  ${CMAKE_CURRENT_SOURCE_DIR}/install/getting_started_test.py LABELS release)
# Both run `cmake --install`, which writes to the build folder.
set_tests_properties(install/portable install/getting_started PROPERTIES RESOURCE_LOCK install)
stepd_add_system_test(long/install/bare_system
  ${CMAKE_CURRENT_SOURCE_DIR}/install/bare_system_test.py
  LABELS long release images PROPERTIES TIMEOUT 7200)
add_test(NAME long/install/manifests
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/install/manifests_test.py
          ${CMAKE_BINARY_DIR})
set_tests_properties(long/install/manifests PROPERTIES LABELS "long;release;images")

# The release is built whole, with every module and helper program, but without most unit tests
# and the variants of the daemon, whose links would take minutes. The simulation and the
# benchmarks have targets of their own.
function(stepd_add_to_release_tests folder)
  get_directory_property(targets DIRECTORY ${folder} BUILDSYSTEM_TARGETS)
  foreach(target IN LISTS targets)
    get_target_property(type ${target} TYPE)
    get_target_property(is_excluded ${target} EXCLUDE_FROM_ALL)
    if(target MATCHES "^stepd-bench")
      add_dependencies(long_release_tests ${target})
    elseif(type MATCHES "EXECUTABLE|MODULE" AND NOT is_excluded
        AND NOT target MATCHES "_tests?$|^(simulate|stepd-planted|stepd-next-schema)$")
      add_dependencies(release_tests ${target})
    endif()
  endforeach()
  get_directory_property(subfolders DIRECTORY ${folder} SUBDIRECTORIES)
  foreach(subfolder IN LISTS subfolders)
    stepd_add_to_release_tests(${subfolder})
  endforeach()
endfunction()
stepd_add_to_release_tests(${PROJECT_SOURCE_DIR})
add_dependencies(release_tests stepctl_completions)
add_dependencies(threaded_tests stepd stepctl check_plugin_1 demo dtm wait witness)
