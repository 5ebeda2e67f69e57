# Workflow functions of all SDKs; README.md says what these tests cover.

stepd_add_test_plugin(interpreter ${CMAKE_CURRENT_LIST_DIR}/interpreter.cpp)

# The library is preloaded, so it can depend on no sanitizer's runtime.
add_library(commit_gate MODULE ${CMAKE_CURRENT_LIST_DIR}/commit_gate.c)
target_compile_options(commit_gate PRIVATE -fno-sanitize=all -U_FORTIFY_SOURCE)
target_link_options(commit_gate PRIVATE -fno-sanitize=all)
set_target_properties(commit_gate PROPERTIES
  PREFIX "" C_VISIBILITY_PRESET default INTERPROCEDURAL_OPTIMIZATION OFF
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})

set(every_commit ${CMAKE_CURRENT_LIST_DIR}/every_commit.py)
set(random_programs ${CMAKE_CURRENT_LIST_DIR}/random_programs.py)
set(in_release LABELS release PROPERTIES TIMEOUT 1200 COST 1000)
set(in_long_run LABELS long release PROPERTIES TIMEOUT 7200 PROCESSORS 2)

stepd_add_system_test("functions/H1 H2 H4: the scenarios agree with plain runs over two kills"
  ${random_programs} --programs 0 --kills 2 --variants python_uncached node cpp
  LABELS core dev PROPERTIES TIMEOUT 1200 COST 1000)
stepd_add_system_test("functions/H2 H3 H4: a race and a patch survive a crash at every commit"
  ${every_commit} --scenarios race patch --variants python node_uncached go cpp
  ${in_release})
stepd_add_system_test("functions/H2 H4 G3: random programs agree with plain runs on two hosts"
  ${random_programs} --store postgres --hosts 2 --programs 30 --kills 2 --seed 902737601
  ${in_release})
set(deploys ${CMAKE_CURRENT_LIST_DIR}/deploys.py)
stepd_add_system_test("functions/H3 H10 H12: random programs meet deploys and a restore"
  ${deploys} --programs 2 --variants python_uncached node go_uncached cpp --seed 1 ${in_release})
stepd_add_system_test("functions/H6: the three test kits agree with stepd"
  ${CMAKE_CURRENT_LIST_DIR}/kits.py --programs 10 ${in_release})
stepd_add_system_test("long/functions/H6: the test kits agree with stepd on 300 random programs"
  ${CMAKE_CURRENT_LIST_DIR}/kits.py --programs 300 --depth 3 ${in_long_run})
foreach(store sqlite postgres)
  stepd_add_system_test("long/functions/H3 H10: random programs meet deploys on ${store}"
    ${deploys} --store ${store} --programs 100 ${in_long_run})
  stepd_add_system_test("functions/B9 H16: functions and loops share their commits on ${store}"
    ${CMAKE_CURRENT_LIST_DIR}/commit_counts.py --store ${store} --variants python node go cpp
    --lease 60 LABELS release)
  foreach(victim host workers)
    stepd_add_system_test(
      "long/functions/H2 H3 H4: ${victim} killed at every commit of the scenarios on ${store}"
      ${every_commit} --store ${store} --kill ${victim} ${in_long_run})
  endforeach()
endforeach()
stepd_add_system_test("long/functions/H2 H4 G3: a thousand random programs agree with plain runs"
  ${random_programs} --programs 1000 --depth 3 --kills 50 ${in_long_run})
stepd_add_system_test("long/functions/H2 H4 G3: random programs survive forty kills on two hosts"
  ${random_programs} --store postgres --hosts 2 --programs 400 --kills 40 ${in_long_run})
