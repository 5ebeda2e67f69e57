# The tests in C++, with the plugins and servers that they load.
find_package(Catch2 2.13 REQUIRED)
pkg_check_modules(libmosquitto REQUIRED IMPORTED_TARGET libmosquitto)
include(Catch)

# Test code compiles faster without optimisation and the undefined-behaviour sanitizer. The
# libraries that it links keep both.
add_library(stepd_test_options_light INTERFACE)
target_compile_options(stepd_test_options_light INTERFACE -O0 -fno-sanitize=undefined)

stepd_add_pch(plain_test <catch2/catch.hpp> LIBRARIES Catch2::Catch2)
stepd_add_pch(engine_test <catch2/catch.hpp> ${stepd_engine_headers} LIBRARIES Catch2::Catch2)
stepd_add_pch(plugin_test <catch2/catch.hpp> <stepd/plugin.hpp> LIBRARIES Catch2::Catch2 stepd_sdk)

# stepd_add_test(<folder> [THREADS|MORE_THREADS|RELEASE] [TOGETHER] [FULL]
# [PCH plain|plugin|engine] [EXCEPT <spec>...] LIBRARIES <library>...):
# every .cpp in tests/<folder> is one executable,
# <folder>_test, whose test cases ctest knows one by one, except those that match a Catch2 test spec
# in EXCEPT. PCH defaults to `engine`.
# THREADS, MORE_THREADS: the thread sanitizer runs it too. TOGETHER: all cases are one test, for
# they share servers that take seconds to start. FULL: compiled as the product is, because the code
# under test is in headers. RELEASE: a full run has it on the release build, a long run on dev too.
function(stepd_add_test folder)
  cmake_parse_arguments(PARSE_ARGV 1 arg "THREADS;MORE_THREADS;RELEASE;TOGETHER;FULL" "PCH"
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
  elseif(arg_RELEASE)
    add_dependencies(simulation_tests ${folder}_test)
    set(properties PROPERTIES LABELS simulation)
    add_test(NAME long/${folder} COMMAND ${folder}_test)
    set_tests_properties(long/${folder} PROPERTIES TIMEOUT 7200 LABELS long)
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
stepd_add_test(sdk_workflow PCH plugin LIBRARIES stepd_sdk)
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
stepd_add_test(storage MORE_THREADS EXCEPT *InPostgres [postgres] LIBRARIES stepd_storage)
add_test(NAME "storage/the conformance suite on PostgreSQL"
  COMMAND storage_test -w NoTests *InPostgres)
add_test(NAME "storage/hosts on one PostgreSQL" COMMAND storage_test -w NoTests [postgres])
set_tests_properties("storage/the conformance suite on PostgreSQL" "storage/hosts on one PostgreSQL"
  PROPERTIES COST 300 TIMEOUT 600)
stepd_add_test(call THREADS LIBRARIES stepd_call Threads::Threads)
stepd_add_test(plugin MORE_THREADS LIBRARIES stepd_plugin_host)
add_subdirectory(plugin)
stepd_add_test(contained MORE_THREADS LIBRARIES stepd_contained stepd_runtime)
add_subdirectory(contained)
stepd_add_test(hostile LIBRARIES stepd_contained)
add_subdirectory(hostile)
stepd_add_test(workshop LIBRARIES stepd_workshop)
add_subdirectory(workshop)
add_subdirectory(abi)
stepd_add_test(runtime MORE_THREADS LIBRARIES stepd_cluster stepd_runtime stepd_storage)
add_subdirectory(runtime/modules)
stepd_add_test(network PCH plain LIBRARIES stepd_network)
stepd_add_test(http THREADS PCH plain LIBRARIES stepd_http)
stepd_add_test(api MORE_THREADS LIBRARIES stepd_api stepd_storage_sqlite)
set_source_files_properties(api/released_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
stepd_add_test(daemon MORE_THREADS LIBRARIES stepd_daemon)
stepd_add_test(plugins MORE_THREADS PCH plugin
  LIBRARIES stepd_bank stepd_http_request stepd_long_request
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
# Its `using namespace stepd` would make the name `stepctl` ambiguous in the files after it.
set_source_files_properties(stepctl/operations_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
add_dependencies(stepctl_test stepctl)
target_compile_definitions(stepctl_test PRIVATE STEPCTL_PATH="$<TARGET_FILE:stepctl>")

# What plays jobs by itself can switch bugs on.
add_subdirectory(planted)
add_subdirectory(simulation/many EXCLUDE_FROM_ALL)
stepd_add_test(enumeration RELEASE FULL LIBRARIES stepd_planted)
stepd_add_test(simulation FULL LIBRARIES stepd_planted)
foreach(folder flow limits sagas transactions)
  stepd_add_test(${folder} FULL EXCEPT *planted* LIBRARIES stepd_planted)
endforeach()
stepd_add_test(cluster EXCEPT *planted* LIBRARIES stepd_cluster stepd_storage_memory)
# The cases with planted bugs test the random tests and not the product.
foreach(folder flow limits sagas transactions cluster)
  set(name "long/${folder}: random tests find the planted bugs")
  add_test(NAME ${name} COMMAND ${folder}_test -w NoTests *planted*)
  set_tests_properties(${name} PROPERTIES LABELS long)
endforeach()
add_test(NAME "long/B1: five hundred random trees obey their verbs on every store"
  COMMAND flow_test -w NoTests "B1: random verbs*")
set_tests_properties("long/B1: five hundred random trees obey their verbs on every store"
  PROPERTIES ENVIRONMENT STEPD_SEEDS=500 TIMEOUT 7200 LABELS long)
add_test(NAME "long/Q2: ten thousand random stories keep every limit"
  COMMAND limits_test -w NoTests "*random stories keep*")
set_tests_properties("long/Q2: ten thousand random stories keep every limit"
  PROPERTIES ENVIRONMENT STEPD_SEEDS=10000 TIMEOUT 7200 LABELS long)
add_test(NAME "long/N1: two thousand random stories of several hosts keep every rule"
  COMMAND cluster_test -w NoTests "*random stories of*")
set_tests_properties("long/N1: two thousand random stories of several hosts keep every rule"
  PROPERTIES ENVIRONMENT STEPD_SEEDS=2000 TIMEOUT 7200 LABELS long)
stepd_add_test(rehearsal MORE_THREADS LIBRARIES stepd_planted stepd_sdk)
set_source_files_properties(enumeration/enumeration_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
