# The cases of this folder once more, on PostgreSQL (see stores.py). Those that begin with one of
# these texts are part of every run, and the others of a long one.
set(quick_on_postgres
  "submit prints the id alone"
  "list and show and why and watch"
  "J3: a key sent again"
  "O1: cancel turns a waiting job back"
  "J5: a rerun from a step keeps"
  "W3: a list of numbers is factored"
  "W3 J5: undoing a job undoes"
  "W2: an event that comes first"
  "M6: an order is paid and packed"
  "M13: a saga waits for a workflow"
  "M16: what an address refuses"
  "A11: children and consumers have the same keys after a restore"
  "P2: a job starts with the transaction"
  "M2 P15: an outbox row under a used id"
  "Redis: every field of an entry arrives"
  "V3: a workflow runs by name"
  "F7: a loop goes on after a kill"
  "Q1 Q2 Q3: jobs of an account"
  "L1 Q2 Q3: concurrency holds"
  "K2 K4: run and backfill"
  "R1 R2: jobs are found"
  "R3: an export is imported"
  "R4 R6: figures of yesterday"
  "R7 M21: an operator follows messages"
  "X6 X7 X12: tokens and what they did"
  "X6: an administrator finds every tenant's jobs"
  "TCC of a DTM client")

set(unmatched ${quick_on_postgres})
file(GLOB scripts ${CMAKE_CURRENT_LIST_DIR}/*_test.py)
list(FILTER scripts EXCLUDE REGEX "/cluster_[^/]*$")
foreach(script ${scripts})
  file(STRINGS ${script} cases REGEX "^@case")
  foreach(case ${cases})
    string(REGEX REPLACE "^@case\\(\"([^\"]*)\".*" "\\1" name "${case}")
    set(test "long/postgres/${name}")
    set(label long)
    foreach(start ${quick_on_postgres})
      string(FIND "${name}" "${start}" position)
      if(position EQUAL 0)
        set(test "end_to_end/postgres/${name}")
        set(label postgres)
        list(REMOVE_ITEM unmatched "${start}")
      endif()
    endforeach()
    add_test(NAME "${test}" COMMAND ${Python3_EXECUTABLE} ${script} ${CMAKE_BINARY_DIR} ${name})
    set_tests_properties("${test}" PROPERTIES
      TIMEOUT 240 SKIP_RETURN_CODE 77 LABELS ${label} ENVIRONMENT STEPD_TEST_STORE=postgres)
  endforeach()
endforeach()
if(unmatched)
  message(FATAL_ERROR "${CMAKE_CURRENT_LIST_FILE}: no case begins with: ${unmatched}")
endif()
