# Each `@case` of the Python tests is a test of its own. Each list names cases by their beginning.

# These run on PostgreSQL too (see stores.py). The other cases of this folder do so in a long run.
set(quick_on_postgres
  "I16 D15 D19: an erasure deletes idle states"
  "I20: a new key reaches a waiting loop"
  "I21 H7 J19: a hand-over keeps events"
  "I22: an event without an address"
  "U13: jobs wait for their label"
  "A7: a job keeps its stack trace"
  "E12 E13: the oldest of the stored events"
  "E12 E13 E14: a pause and a restart"
  "E12 H12: a C++ function returns"
  "A11: a message that reuses an expired id"
  "C8: a queue and a schedule and a finally"
  "D5: events and dead letters that expire"
  "D5 M16: what waits for a person"
  "D16: an upgrade keeps"
  "J14: only bugs in three jobs"
  "K4 K8: a queue keeps a backfill"
  "H1: the name of a function can be deleted"
  "H9: a timer that hides an effect"
  "H9: a new try waits for the undo"
  "H10 A11: parallel branches keep their keys"
  "O4: an operator lists and counts"
  "H11: deferred steps run once"
  "H12 J5: a rerun from an operation"
  "H7: values are committed with their turn"
  "I3 I4: a cancel or failure"
  "I10 I11 I13: a request changes"
  "I10 I12: only a request"
  "I3 I5: events that arrive"
  "H1 H8: a submitted job inherits nothing"
  "submit prints the id alone"
  "list and show and why and watch"
  "J3: a key sent again"
  "O1: cancel turns a waiting job back"
  "J5: a rerun from a step keeps"
  "J16: a loop is resumed"
  "J17"
  "J19 J22: files need a setting"
  "J20: job.files goes with"
  "J24: each job reads"
  "A11 C10: SQL without undo stands"
  "W3: a list of numbers is factored"
  "W3 J5: undoing a job undoes"
  "W2: an event that comes first"
  "G9: the guide's webhooks"
  "M6: an order is paid and packed"
  "M13: a saga waits for a workflow"
  "M16: what an address refuses"
  "A11: children and consumers have the same keys after a restore"
  "P2: a job starts with the transaction"
  "M2 P15: an outbox row under a used id"
  "Redis: every field of an entry arrives"
  "V3: a workflow runs by name"
  "V7: a change that breaks"
  "G7: a request is stored once"
  "F7: a loop goes on after a kill"
  "C8: every kind of rollback"
  "C8: an undo waits after"
  "A12"
  "B1: a skipped step finishes"
  "B1: retry and priority reach"
  "Q1 Q2 Q3: jobs of an account"
  "L1 Q2 Q3: concurrency holds"
  "K2 K4: run and backfill"
  "K4: a pause holds a backfill"
  "K4: overlap applies again"
  "K7: a schedule says that"
  "R1 R2: jobs are found"
  "R2: a bulk rerun leaves out"
  "B2: a parked body"
  "B3: figures leave out"
  "B5: a loop stores"
  "B4: show and why name"
  "B4: a loop is one span"
  "R8: a job shows its own lines"
  "R11 R12"
  "R10: an outage"
  "X90 R10: retries and failures"
  "M21: dead letters are selected"
  "M22: one subscription"
  "M3: a broker's message"
  "M24: a source's replies"
  "M30 M37"
  "M34: subscriptions of one workflow"
  "M34: a dead letter"
  "M35"
  "M36: a RabbitMQ stream"
  "P20"
  "R3: an export is imported"
  "R4 R6: figures of yesterday"
  "R7 M21: an operator follows messages"
  "X6 X7 X12: tokens and what they did"
  "X80: a compensation has"
  "X6: an administrator finds every tenant's jobs"
  "Y3: DTM's clients and participants"
  "Y4: what DTM's clients were told"
  "D10: a damaged job parks"
  "D10: a job that is written off"
  "D10: a damaged event"
  "D10: a damaged message"
  "D10: a damaged result"
  "D10: a saga is not called"
  "D10: a subscriber's damaged job"
  "D10: damaged definitions"
  "D13 D14: large jobs wait"
  "D13: large bodies"
  "Z2 Z3: a value is stored once"
  "R3 Z5: an export has whole values"
  "D14: a wide loop"
  "D15: nothing of a correlation id"
  "D15: a tenant is erased"
  "Z3 D5: a rerun outlives"
  "Z3 D15: an erasure leaves"
  "Z3 X38: a restored job"
  "Z3 D17: a job with a large value"
  "D19"
  "Q19: a job"
  "Q19 D17"
  "L1 U19"
  "A14 A11"
  "U2: a worker executes"
  "U6: a worker's latest checkpoint"
  "U12: calls survive a stop"
  "H1 H2 H4: results come in settling order"
  "G3 H4: a discarded operation"
  "G1: an operation's compensate"
  "G1 G2 G3 G4: a kill"
  "Q9: the keys of a full limit"
  "Q12: a flood of urgent jobs"
  "Q12 L1: a step that waits"
  "Q12 A5: a job that waits"
  "Q16: the jobs of an outbox"
  "Q17: a breaker"
  "Q14: the quota of unsettled jobs"
  "U3: a backlog obeys verbs"
  "U3 L1: a loop wider"
  "A14: a job that is submitted again"
  "D17: every kind of record"
  "D17: newer formats"
  "D17 N10"
  "D17: a missing or older store"
  "D18: a copy with a damaged record"
  "D18: a dump that was restored in part"
  "D8: a wrong call is not made"
  "D8: a wrong permit count")

# tools/test runs all cases of these files, and the cases of the list after them, on dev. They may
# need no connector, and nothing that `tools/setup core-tests` does not install.
set(core_files bad_input control_flow cpp_functions crash readme replacement stepctl tools)
set(core_cases
  "H2: C++ functions that 4543852f began end with their keys on today"
  "H2: Python functions that 4543852f began end with their keys on today"
  "H2: Node functions that 4543852f began end with their keys on today"
  "V1 V5: apply stores a folder"
  "X80: a plugin that brings libz"
  "O1: cancel turns a waiting job back"
  "M6: an order is paid and packed"
  "K2 K4: run and backfill"
  "X6 X7 X12: tokens and what they did")

# An eighth of the other cases, chosen by a hash of their names, run under the address sanitizer,
# and the rest on the release build. The sanitizer also gets all cases of these files, whose input
# is bad, old or foreign, or which need `stepd-planted`.
set(whole_in_dev
  "(assertions|bad_input|connections|dtm_grpc|frozen_abi|lasting_trouble|tls|upgrade)_test\\.py$")
set(hashes_in_dev "^[01]")
# These run under the thread sanitizer too. They may load only the plugins of `threaded_tests`.
set(with_thread_sanitizer
  "submit prints the id alone"
  "list and show and why and watch"
  "O1: cancel turns a waiting job back"
  "watch tells every entry of the journal"
  "W2: an event that comes first"
  "J12"
  "G7: a request is stored once"
  "X2: over TLS large jobs"
  "X11: a certificate is taken up"
  "X45: slow uploads"
  "X70: a reload applies secrets"
  "X6 X7 X12: tokens and what they did"
  "R4 R6: figures of yesterday"
  "Y3: DTM's clients and participants see over gRPC"
  "calls that wait at DTM's gRPC port"
  "N1 W3: the subtasks of a distributed task"
  "N3 N6: the jobs of a killed host"
  "N7: verbs and events reach a job on another host"
  "N7 Y3: the calls of one DTM transaction"
  "U2 U7 N9: jobs follow a worker"
  "U7 D10: a stopping host"
  "U20 U21 U22: jobs leave the host"
  "U15 U16 N4: calls and results outlast"
  "U17 U18: a worker whose jobs are bound"
  "N9 U18: a drain idles no slot"
  "H1 H2 H4: results come in settling order"
  "N9: an orderly end frees the jobs")

# Sets `result` if an entry of the list matches, and removes that entry from `unmatched_<list>`.
macro(stepd_find_case result list name)
  set(${result} FALSE)
  if(${name} MATCHES "${pattern_of_${list}}")
    set(${result} TRUE)
    list(REMOVE_ITEM unmatched_${list} "${CMAKE_MATCH_0}")
  endif()
endmacro()

include(${CMAKE_CURRENT_LIST_DIR}/expiry_cases.cmake)
set(case_lists about_expiry core_cases core_files quick_on_postgres with_thread_sanitizer)
foreach(list IN LISTS case_lists)
  set(unmatched_${list} ${${list}})
  string(REGEX REPLACE "[+*?.()|]" "\\\\\\0" starts "${${list}}")
  string(REPLACE ";" "|" pattern_of_${list} "^(${starts})")
endforeach()

file(GLOB scripts CONFIGURE_DEPENDS
  end_to_end/*_test.py dashboard/*_test.py manual/*_test.py clients/*_test.py routine/*_test.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${scripts})
foreach(script IN LISTS scripts)
  file(STRINGS ${script} cases REGEX "^@case")
  string(REGEX REPLACE ".*/(.*)/.*" "\\1" folder ${script})
  string(REGEX REPLACE ".*/(.*)_test\\.py" "\\1" subject ${script})
  list(REMOVE_ITEM unmatched_core_files ${subject})
  foreach(case IN LISTS cases)
    if(NOT case MATCHES "^@case\\(\"([^\"]+)\"")
      message(FATAL_ERROR "${script}: `${case}` does not name its case on the same line")
    endif()
    set(name "${CMAKE_MATCH_1}")
    if(script MATCHES "bench_test\\.py$")
      stepd_add_system_test("long/bench/${name}" ${script} "${name}" LABELS long release
        PROPERTIES TIMEOUT 1200)
      continue()
    endif()
    if((subject MATCHES "^(kafka_server|message_order)$" AND name MATCHES "20000")
       OR name MATCHES "^(O5: silent calls|the C[+][+] track)")
      stepd_add_system_test("long/${name}" ${script} "${name}" LABELS long release
        PROPERTIES TIMEOUT 1200)
      continue()
    endif()
    if(subject MATCHES "^(kafka_server|previous_release|s3)$" OR name MATCHES "value of 35 MB")
      stepd_add_system_test("${folder}/${name}" ${script} "${name}" LABELS release full_in_release)
      continue()
    endif()
    string(MD5 hash "${name}")
    stepd_find_case(is_alone about_expiry name)
    set(labels)
    if((script MATCHES "assertions_test\\.py$" AND NOT name MATCHES "wrong permit count")
       OR name MATCHES "^D17 N10")
      set(labels dev)  # Only that build has the variants of the daemon.
    elseif(is_alone OR NOT (hash MATCHES "${hashes_in_dev}" OR script MATCHES "${whole_in_dev}"))
      set(labels long_in_dev)
    elseif(NOT script MATCHES "process_limits|plugin_debugging|large_reads")
      # Those files skip some cases under a sanitizer.
      set(labels full_in_release)
    endif()
    set(builds ${labels})
    stepd_find_case(is_core core_cases name)
    if(is_core OR subject IN_LIST core_files)
      set(labels core full_in_release)
    endif()
    stepd_find_case(is_threaded with_thread_sanitizer name)
    if(is_threaded)
      list(APPEND labels threads)
    endif()
    stepd_add_system_test("${folder}/${name}" ${script} "${name}" LABELS ${labels}
      PROPERTIES RUN_SERIAL ${is_alone})

    if(NOT folder STREQUAL "end_to_end" OR script MATCHES "/cluster_[^/]*$")
      continue()
    endif()
    stepd_find_case(is_quick quick_on_postgres name)
    set(test "long/postgres/${name}")
    set(labels long ${builds})
    if(is_quick)
      set(test "end_to_end/postgres/${name}")
      set(labels postgres ${builds})
    endif()
    stepd_add_system_test("${test}" ${script} "${name}" LABELS ${labels}
      PROPERTIES ENVIRONMENT STEPD_TEST_STORE=postgres RUN_SERIAL ${is_alone})
  endforeach()
endforeach()
