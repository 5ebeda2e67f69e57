find_package(Catch2 2.13 REQUIRED)
pkg_check_modules(libmosquitto REQUIRED IMPORTED_TARGET libmosquitto)
include(Catch)

# Test code compiles faster without optimisation and the undefined-behaviour sanitizer. The
# libraries that it links keep both.
add_library(stepd_test_options_light INTERFACE)
target_compile_options(stepd_test_options_light INTERFACE -O0 -fno-sanitize=undefined,vptr)

stepd_add_pch(plain_test <catch2/catch.hpp> LIBRARIES Catch2::Catch2)
stepd_add_pch(engine_test <catch2/catch.hpp> ${stepd_engine_headers} LIBRARIES Catch2::Catch2)
stepd_add_pch(plugin_test <catch2/catch.hpp> <stepd/plugin.hpp> LIBRARIES Catch2::Catch2 stepd_sdk)

# stepd_add_test_plugin(<name> <source>...): a plugin in C++ that only tests load.
function(stepd_add_test_plugin name)
  stepd_add_plugin(${name} ${ARGN})
  stepd_use_pch(${name} plugin)
  stepd_optimise_lightly(${name})
endfunction()

# What the thread sanitizer looks at: the tests labelled `threads` in every run, and those labelled
# `more_threads` in a long one. Building both would take CI beyond its time limit.
add_custom_target(threaded_tests)
add_custom_target(more_threaded_tests)

# stepd_add_test(<folder> [THREADS|MORE_THREADS] [TOGETHER] [FULL] [EXCEPT <spec>...]
# LIBRARIES <library>...): every .cpp in tests/<folder> is one executable, <folder>_test, whose test
# cases ctest knows one by one, except those that match a Catch2 test spec in EXCEPT.
# THREADS, MORE_THREADS: the thread sanitizer runs it too. TOGETHER: all cases are one test, for
# they share servers that take seconds to start. FULL: compiled as the product is, because the code
# under test is in headers or the tests compute for long.
function(stepd_add_test folder)
  cmake_parse_arguments(PARSE_ARGV 1 arg "THREADS;MORE_THREADS;TOGETHER;FULL" "PCH"
    "EXCEPT;LIBRARIES")
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*.cpp)
  if(NOT sources)
    return()
  endif()
  if(NOT arg_PCH)
    set(arg_PCH engine)
  endif()
  if(NOT arg_FULL)
    list(APPEND arg_LIBRARIES stepd_test_options_light)
  endif()
  add_executable(${folder}_test ${sources})
  target_link_libraries(${folder}_test PRIVATE ${arg_LIBRARIES} Boost::json Catch2::Catch2WithMain)
  stepd_use_pch(${folder}_test ${arg_PCH}_test)
  stepd_group_sources(${folder}_test 12)
  set(properties)
  if(arg_THREADS)
    add_dependencies(threaded_tests ${folder}_test)
    set(properties PROPERTIES LABELS threads)
  elseif(arg_MORE_THREADS)
    add_dependencies(more_threaded_tests ${folder}_test)
    set(properties PROPERTIES LABELS more_threads)
  endif()
  if(arg_TOGETHER)
    add_test(NAME ${folder} COMMAND ${folder}_test)
    set_tests_properties(${folder} PROPERTIES COST 500 TIMEOUT 900)
    if(properties)
      set_tests_properties(${folder} ${properties})
    endif()
    return()
  endif()
  list(TRANSFORM arg_EXCEPT PREPEND "~")
  # Without NoTests a name that matches no test case would pass.
  catch_discover_tests(${folder}_test TEST_SPEC ${arg_EXCEPT} TEST_PREFIX "${folder}/"
    EXTRA_ARGS -w NoTests ${properties})
endfunction()

stepd_add_test(sdk MORE_THREADS FULL PCH plugin
  LIBRARIES stepd_sdk SQLite::SQLite3 Threads::Threads ${CMAKE_DL_LIBS})
include(sdk/sdk_checks.cmake)
stepd_add_test(text PCH plain LIBRARIES stepd_text stepd_sdk)
stepd_add_test(expression PCH plain LIBRARIES stepd_expression)
set_source_files_properties(expression/conformance_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
add_test(NAME "expression/F1: the conformance vectors of CEL pass or are refused"
  COMMAND expression_test -w NoTests "F1: the conformance vectors*")
set_tests_properties("expression/F1: the conformance vectors of CEL pass or are refused"
  PROPERTIES SKIP_REGULAR_EXPRESSION "skipped: ")
stepd_add_test(model PCH plain LIBRARIES stepd_model)
stepd_add_test(definition PCH plain LIBRARIES stepd_definition)
stepd_add_test(rules LIBRARIES stepd_rules)
stepd_add_test(engine LIBRARIES stepd_engine)
set_source_files_properties(definition/job_schema_test.cpp rules/step_matrix_test.cpp
  rules/stories_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
stepd_add_test(schedule LIBRARIES stepd_schedule)
set_source_files_properties(schedule/reference_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
stepd_add_test(storage THREADS EXCEPT *InPostgres [postgres] LIBRARIES stepd_storage)
add_test(NAME "storage/the conformance suite on PostgreSQL"
  COMMAND storage_test -w NoTests *InPostgres)
add_test(NAME "storage/hosts on one PostgreSQL" COMMAND storage_test -w NoTests [postgres])
set_tests_properties("storage/the conformance suite on PostgreSQL" "storage/hosts on one PostgreSQL"
  PROPERTIES COST 300 TIMEOUT 600)
stepd_add_test(call THREADS LIBRARIES stepd_call Threads::Threads)
stepd_add_test(plugin THREADS LIBRARIES stepd_plugin_host)
add_subdirectory(plugin)
stepd_add_test(contained THREADS LIBRARIES stepd_contained stepd_runtime)
add_subdirectory(contained)
stepd_add_test(hostile LIBRARIES stepd_contained)
add_subdirectory(hostile)
stepd_add_test(workshop LIBRARIES stepd_workshop)
add_subdirectory(workshop)
add_subdirectory(abi)
stepd_add_test(runtime THREADS LIBRARIES stepd_cluster stepd_runtime stepd_storage)
add_subdirectory(runtime/modules)
stepd_add_test(http THREADS PCH plain LIBRARIES stepd_http)
stepd_add_test(api MORE_THREADS LIBRARIES stepd_api stepd_storage_sqlite)
set_source_files_properties(api/released_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
stepd_add_test(daemon MORE_THREADS LIBRARIES stepd_daemon)
stepd_add_test(plugins MORE_THREADS PCH plugin LIBRARIES stepd_bank stepd_http_request stepd_long_request
  OpenSSL::Crypto ${CMAKE_DL_LIBS})
add_dependencies(plugins_test message orders)
set_source_files_properties(plugins/orders_test.cpp PROPERTIES COMPILE_DEFINITIONS
  "STEPD_MESSAGE_PLUGIN=\"$<TARGET_FILE:message>\";STEPD_ORDERS_PLUGIN=\"$<TARGET_FILE:orders>\"")
stepd_add_test(program MORE_THREADS PCH plugin LIBRARIES stepd_program)
stepd_add_job_test("program/the example job bears every path" REAL PLUGINS program
  JOB ${PROJECT_SOURCE_DIR}/plugins/program/pack.json
  CONFIG ${PROJECT_SOURCE_DIR}/plugins/program/pack.toml)
stepd_add_test(grpc PCH plugin LIBRARIES stepd_grpc_steps)
stepd_add_job_test("grpc/the example job has no path that breaks a promise" PLUGINS grpc
  JOB ${PROJECT_SOURCE_DIR}/plugins/grpc/order.json)
add_subdirectory(grpc)
stepd_add_test(remote PCH plugin LIBRARIES stepd_remote SQLite::SQLite3)
target_sources(remote_test PRIVATE plugins/servers.cpp)
add_subdirectory(remote)
stepd_add_test(databases MORE_THREADS TOGETHER PCH plugin LIBRARIES stepd_databases)
stepd_add_test(brokers MORE_THREADS TOGETHER PCH plugin
  LIBRARIES stepd_brokers PkgConfig::libmosquitto)
stepd_add_test(client MORE_THREADS TOGETHER FULL PCH plugin LIBRARIES stepd_client stepd_databases)
foreach(folder databases client)
  add_test(NAME "${folder}/on MySQL 8" COMMAND ${Python3_EXECUTABLE}
    ${CMAKE_CURRENT_SOURCE_DIR}/databases/on_mysql.py ${CMAKE_BINARY_DIR} ${folder}_test)
  set_tests_properties("${folder}/on MySQL 8" PROPERTIES COST 500 TIMEOUT 900 SKIP_RETURN_CODE 77)
endforeach()
stepd_add_test(mail TOGETHER PCH plugin LIBRARIES stepd_mail)
stepd_add_test(sms TOGETHER PCH plugin LIBRARIES stepd_sms)
target_sources(sms_test PRIVATE plugins/servers.cpp)
# The bank as a plugin in a daemon: in C++ its steps are called without one.
stepd_add_job_test("plugins/C7: the real bank bears every path of a transfer" REAL
  JOB plugins/transfer.json FIRST plugins/accounts.json PLUGINS bank)
stepd_add_job_test("plugins/a transfer where there is no bank is told to be at fault" REAL
  JOB plugins/transfer.json PLUGINS bank)
set_tests_properties("plugins/a transfer where there is no bank is told to be at fault"
  PROPERTIES PASS_REGULAR_EXPRESSION "step at fault +all_well .*unknown_bank")
stepd_add_job_test("plugins/a transfer has no path that breaks a promise"
  JOB plugins/transfer.json PLUGINS bank)
add_subdirectory(stepctl/canned)
stepd_add_test(stepctl MORE_THREADS PCH plain LIBRARIES stepd_stepctl stepctl_canned)
add_dependencies(stepctl_test stepctl)
target_compile_definitions(stepctl_test PRIVATE STEPCTL_PATH="$<TARGET_FILE:stepctl>")

# What plays jobs by itself can switch bugs on.
add_subdirectory(planted)
add_subdirectory(simulation/many EXCLUDE_FROM_ALL)
foreach(folder simulation enumeration flow limits sagas transactions)
  stepd_add_test(${folder} FULL LIBRARIES stepd_planted)
endforeach()
add_test(NAME "long/Q2: ten thousand random stories keep every limit"
  COMMAND limits_test -w NoTests "*random stories keep*")
set_tests_properties("long/Q2: ten thousand random stories keep every limit"
  PROPERTIES ENVIRONMENT STEPD_SEEDS=10000 TIMEOUT 7200 LABELS long)
stepd_add_test(cluster LIBRARIES stepd_cluster stepd_storage_memory)
add_test(NAME "long/N1: two thousand random stories of several hosts keep every rule"
  COMMAND cluster_test -w NoTests "*random stories of*")
set_tests_properties("long/N1: two thousand random stories of several hosts keep every rule"
  PROPERTIES ENVIRONMENT STEPD_SEEDS=2000 TIMEOUT 7200 LABELS long)
stepd_add_test(rehearsal MORE_THREADS LIBRARIES stepd_planted stepd_sdk)
set_source_files_properties(enumeration/enumeration_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")

# What is true of the text of the tree, and that each check finds what it is there to find.
foreach(check abi layers plugin_versions rules style)
  set(script ${PROJECT_SOURCE_DIR}/tools/check_${check}.py)
  add_test(NAME ${check} COMMAND ${Python3_EXECUTABLE} ${script})
  add_test(NAME ${check}_self_test COMMAND ${Python3_EXECUTABLE} ${script} --self-test)
endforeach()
add_test(NAME ledger_audit
  COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/audit_ledgers.py --self-test)
add_test(NAME format COMMAND ${PROJECT_SOURCE_DIR}/tools/check_format)
add_test(NAME lint COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/check_lint.py)
add_test(NAME lint_self_test
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/lint/lint_test.py)
set_tests_properties(lint lint_self_test PROPERTIES SKIP_RETURN_CODE 77 RESOURCE_LOCK node_modules)
add_test(NAME release_without_tests
  COMMAND ${CMAKE_COMMAND} -D SOURCE=${PROJECT_SOURCE_DIR}
          -D WORK=${CMAKE_CURRENT_BINARY_DIR}/release_without_tests
          -P ${CMAKE_CURRENT_SOURCE_DIR}/release_without_tests.cmake)
# Every run checks the lines that have changed since a commit at which this test passed in CI. Move
# that commit forward to keep the run short. A long run checks all lines since linting began.
set(tidy ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/check_tidy.py ${CMAKE_BINARY_DIR})
add_test(NAME tidy COMMAND ${tidy} 3cdf9b06)
add_test(NAME long/tidy COMMAND ${tidy})
set_tests_properties(tidy PROPERTIES TIMEOUT 1800 SKIP_RETURN_CODE 77 RUN_SERIAL ON)
set_tests_properties(long/tidy PROPERTIES TIMEOUT 7200 SKIP_RETURN_CODE 77 LABELS long)

add_subdirectory(model_checking)
add_subdirectory(manual)
add_subdirectory(clients)

# The real daemon killed again and again while money moves, judged from outside. It takes longest by
# far, so it starts first; `ctest -LE storm` leaves it out.
add_test(NAME "crash/D2: what was acknowledged outlives sixty kills"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/kill_storm.py
          ${CMAKE_BINARY_DIR} --kills 60)
set_tests_properties("crash/D2: what was acknowledged outlives sixty kills" PROPERTIES
  TIMEOUT 1200 COST 1000 LABELS storm)
# Builds of a plugin replaced again and again while jobs run on them.
add_test(NAME "crash/J2: no job is lost over forty replacements of its plugin"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/replacement_storm.py
          ${CMAKE_BINARY_DIR} --replacements 40)
set_tests_properties("crash/J2: no job is lost over forty replacements of its plugin" PROPERTIES
  TIMEOUT 600 COST 900 LABELS storm)
# Sagas that count their messages while the daemon is killed.
add_test(NAME "crash/M9: every message is counted once over kill after kill"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/message_storm.py
          ${CMAKE_BINARY_DIR} --messages 1500)
set_tests_properties("crash/M9: every message is counted once over kill after kill" PROPERTIES
  TIMEOUT 600 COST 800 LABELS storm)
# Orders with their mails, while the application, stepd and the database are killed in turn.
add_executable(order_placer crash/order_placer.cpp)
target_link_libraries(order_placer PRIVATE stepd_client stepd_build_options SQLite::SQLite3
  PkgConfig::libpq PkgConfig::mariadb PkgConfig::mongoc)
add_test(NAME "crash/P2: no kill leaves an order without its job or a job without its order"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/order_storm.py
          ${CMAKE_BINARY_DIR} --orders 300)
set_tests_properties("crash/P2: no kill leaves an order without its job or a job without its order"
  PROPERTIES TIMEOUT 600 COST 850 LABELS storm)
add_test(NAME "crash/P2: no kill separates an order from its job on MongoDB"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/order_storm.py
          ${CMAKE_BINARY_DIR} --orders 120 --databases mongodb)
set_tests_properties("crash/P2: no kill separates an order from its job on MongoDB"
  PROPERTIES TIMEOUT 600 COST 850 LABELS storm SKIP_RETURN_CODE 77)
foreach(database mongodb mysql)
  add_test(NAME "long/P2: three thousand orders on ${database} have their jobs over kills"
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/order_storm.py
            ${CMAKE_BINARY_DIR} --orders 3000 --databases ${database})
  set_tests_properties("long/P2: three thousand orders on ${database} have their jobs over kills"
    PROPERTIES TIMEOUT 7200 LABELS long SKIP_RETURN_CODE 77)
endforeach()
# What takes too long for every run: tools/test --long.
add_test(NAME "long/J2: no job is lost over a thousand replacements of its plugin"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/replacement_storm.py
          ${CMAKE_BINARY_DIR} --replacements 1000)
add_test(NAME "long/D2: what was acknowledged outlives a thousand kills"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/kill_storm.py
          ${CMAKE_BINARY_DIR} --kills 1000)
add_test(NAME "long/M9: a hundred thousand messages are counted once over kills"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/message_storm.py
          ${CMAKE_BINARY_DIR} --messages 100000)
add_test(NAME "long/P2: ten thousand orders on each database have their jobs over kills"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/order_storm.py
          ${CMAKE_BINARY_DIR} --orders 10000)
set_tests_properties("long/M9: a hundred thousand messages are counted once over kills"
  "long/P2: ten thousand orders on each database have their jobs over kills"
  "long/J2: no job is lost over a thousand replacements of its plugin"
  "long/D2: what was acknowledged outlives a thousand kills" PROPERTIES TIMEOUT 7200 LABELS long)
add_test(NAME "crash/the oracle of the storm finds every planted lie"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/oracle.py --self-test)
add_test(NAME "crash/the audit of the order storm finds every planted lie"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/crash/order_audit.py --self-test)

stepd_add_test_plugin(carts end_to_end/modules/carts.cpp)
stepd_add_test_plugin(features end_to_end/modules/features.cpp)
stepd_add_test_plugin(notes end_to_end/modules/notes.cpp)
stepd_add_test_plugin(witness end_to_end/modules/witness.cpp)
include(end_to_end/postgres.cmake)
include(crash/cluster_storm.cmake)

# Each case of the files in end_to_end is a test of its own, and so is each of the dashboard; the
# name stands where it is registered.
file(GLOB scripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/end_to_end/*_test.py
  ${CMAKE_CURRENT_SOURCE_DIR}/dashboard/*_test.py ${CMAKE_CURRENT_SOURCE_DIR}/manual/*_test.py
  ${CMAKE_CURRENT_SOURCE_DIR}/clients/*_test.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${scripts})
foreach(script ${scripts})
  file(STRINGS ${script} cases REGEX "^@case")
  string(REGEX REPLACE ".*/(.*)/.*" "\\1" folder ${script})
  foreach(case ${cases})
    if(NOT case MATCHES "^@case\\(\"[^\"]+\"")
      message(FATAL_ERROR "${script}: `${case}` does not name its case on the same line")
    endif()
    string(REGEX REPLACE "^@case\\(\"([^\"]*)\".*" "\\1" name "${case}")
    add_test(NAME "${folder}/${name}"
      COMMAND ${Python3_EXECUTABLE} ${script} ${CMAKE_BINARY_DIR} ${name})
    set_tests_properties("${folder}/${name}" PROPERTIES TIMEOUT 240 SKIP_RETURN_CODE 77)
  endforeach()
endforeach()
