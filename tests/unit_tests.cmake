# The tests in C++, with the plugins and servers that they load.
find_package(Catch2 REQUIRED)
include(Catch)
if(Catch2_VERSION VERSION_LESS 3)
  # Without this option, Catch2 2 passes when a name matches no test case. Catch2 3 fails then.
  set(must_match -w NoTests)
else()
  target_include_directories(Catch2::Catch2 INTERFACE ${CMAKE_CURRENT_LIST_DIR}/support/catch2_3)
endif()

# Test code compiles faster without optimisation and the undefined-behaviour sanitizer. The
# libraries that it links keep both. In an optimised build, g++ would refuse the PCH at -O0.
add_library(stepd_test_options_light INTERFACE)
target_compile_options(stepd_test_options_light INTERFACE
  $<$<CONFIG:Debug>:-O0> -fno-sanitize=undefined)

stepd_add_pch(plain_test <catch2/catch.hpp> LIBRARIES Catch2::Catch2)
stepd_add_pch(engine_test <catch2/catch.hpp> ${stepd_engine_headers} LIBRARIES Catch2::Catch2)
stepd_share_pch_code(engine_test <tools/cmake/shared_instantiations.hpp>)
stepd_add_pch(plugin_test <catch2/catch.hpp> <stepd/plugin.hpp> LIBRARIES Catch2::Catch2 stepd_sdk)
stepd_share_pch_code(plugin_test)

# stepd_add_test(<folder> [THREADS|MORE_THREADS|RELEASE] [INTEGRATION] [TOGETHER] [FULL]
# [PCH plain|plugin|engine] [EXCEPT <spec>...] LIBRARIES <library>...):
# every .cpp in tests/<folder> is one executable,
# <folder>_test, whose test cases ctest knows one by one, except those that match a Catch2 test spec
# in EXCEPT. PCH defaults to `engine`.
# THREADS, MORE_THREADS: the thread sanitizer runs it too.
# TOGETHER: all cases are one test, which prints the times of the slow ones. This is for cases that
# share servers, or that mostly take less time than the start of a sanitized process.
# FULL: compiled as the product is, because the code under test is in headers.
# RELEASE: it runs on release-fast with --full, and on dev with --long.
# INTEGRATION: only `tools/test --integration` runs it.
function(stepd_add_test folder)
  cmake_parse_arguments(PARSE_ARGV 1 arg "THREADS;MORE_THREADS;RELEASE;INTEGRATION;TOGETHER;FULL"
    "PCH" "EXCEPT;LIBRARIES")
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
  stepd_group_sources(${folder}_test 24)
  set(labels)
  if(arg_INTEGRATION)
    set(labels integration)
  endif()
  if(arg_THREADS)
    add_dependencies(threaded_tests ${folder}_test)
    list(APPEND labels threads)
  elseif(arg_MORE_THREADS)
    add_dependencies(more_threaded_tests ${folder}_test)
    list(APPEND labels more_threads)
  elseif(arg_RELEASE)
    set_target_properties(${folder}_test PROPERTIES EXCLUDE_FROM_ALL ON)
    list(APPEND labels simulation)
    add_test(NAME long/${folder} COMMAND ${folder}_test)
    set_tests_properties(long/${folder} PROPERTIES TIMEOUT 7200 LABELS long)
  endif()
  list(TRANSFORM arg_EXCEPT PREPEND "~")
  if(arg_TOGETHER)
    add_test(NAME ${folder}_test
      COMMAND ${folder}_test ${must_match} --min-duration 1 ${arg_EXCEPT})
    set_tests_properties(${folder}_test PROPERTIES COST 500 TIMEOUT 900 LABELS "${labels}")
    return()
  endif()
  set(properties)
  if(labels MATCHES ";")
    message(FATAL_ERROR "stepd_add_test(${folder}): Catch2 passes on only one label; use TOGETHER")
  elseif(labels)
    set(properties PROPERTIES LABELS ${labels})
  endif()
  catch_discover_tests(${folder}_test TEST_SPEC ${arg_EXCEPT} TEST_PREFIX "${folder}/"
    EXTRA_ARGS ${must_match} ${properties})
endfunction()

stepd_add_test(sdk TOGETHER MORE_THREADS FULL PCH plugin
  LIBRARIES stepd_sdk SQLite3::SQLite3 Threads::Threads ${CMAKE_DL_LIBS})
include(sdk/sdk_checks.cmake)
stepd_add_test(sdk_workflow TOGETHER PCH plugin LIBRARIES stepd_sdk)
stepd_add_test(text TOGETHER PCH plain LIBRARIES stepd_text stepd_sdk)
stepd_add_test(expression TOGETHER PCH plain LIBRARIES stepd_expression)
set_source_files_properties(expression/conformance_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
add_test(NAME "expression/F1: the conformance vectors of CEL pass or are refused"
  COMMAND expression_test ${must_match} "F1: the conformance vectors*")
set_tests_properties("expression/F1: the conformance vectors of CEL pass or are refused"
  PROPERTIES SKIP_REGULAR_EXPRESSION "skipped: ")
stepd_add_test(model TOGETHER PCH plain LIBRARIES stepd_model)
stepd_add_test(definition TOGETHER PCH plain LIBRARIES stepd_definition)
set(name "C1 C2 C3 C4: every state a small job can reach is sound")
stepd_add_test(rules TOGETHER EXCEPT ${name} LIBRARIES stepd_rules)
add_test(NAME rules/${name} COMMAND rules_test ${must_match} ${name})
set_tests_properties(rules/${name} PROPERTIES LABELS integration COST 500)
stepd_add_test(engine LIBRARIES stepd_engine)
set_source_files_properties(definition/job_schema_test.cpp rules/step_matrix_test.cpp
  rules/stories_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
stepd_add_test(schedule LIBRARIES stepd_schedule)
set_source_files_properties(schedule/reference_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
stepd_add_test(storage TOGETHER MORE_THREADS EXCEPT *InPostgres [postgres] LIBRARIES stepd_storage)
set_tests_properties(storage_test PROPERTIES COST 900)
add_test(NAME "storage/the conformance suite on PostgreSQL"
  COMMAND storage_test ${must_match} *InPostgres)
add_test(NAME "storage/hosts on one PostgreSQL" COMMAND storage_test ${must_match} [postgres])
set_tests_properties("storage/the conformance suite on PostgreSQL" "storage/hosts on one PostgreSQL"
  PROPERTIES LABELS integration COST 300 TIMEOUT 600)
stepd_add_test(call TOGETHER THREADS PCH plain LIBRARIES stepd_call Threads::Threads)
stepd_add_test(plugin TOGETHER MORE_THREADS LIBRARIES stepd_plugin_host)
add_subdirectory(plugin)
stepd_add_test(contained MORE_THREADS LIBRARIES stepd_contained stepd_runtime)
add_subdirectory(contained)
stepd_add_test(workshop LIBRARIES stepd_workshop)
add_subdirectory(workshop)
add_subdirectory(abi)
stepd_add_test(runtime TOGETHER MORE_THREADS LIBRARIES stepd_cluster stepd_plugin_host
  stepd_storage)
add_subdirectory(runtime/modules)
stepd_add_test(network PCH plain LIBRARIES stepd_network)
stepd_add_test(http THREADS PCH plain LIBRARIES stepd_http)
stepd_add_test(api TOGETHER MORE_THREADS LIBRARIES stepd_api stepd_storage_sqlite)
stepd_add_test(daemon TOGETHER MORE_THREADS LIBRARIES stepd_daemon)
set_source_files_properties(daemon/config_reference_test.cpp
  PROPERTIES COMPILE_DEFINITIONS STEPD_SOURCE_FOLDER="${PROJECT_SOURCE_DIR}")
stepd_add_test(plugins TOGETHER MORE_THREADS PCH plugin
  LIBRARIES stepd_bank stepd_http_request stepd_long_request
  Poco::NetSSL OpenSSL::Crypto ${CMAKE_DL_LIBS})
add_dependencies(plugins_test message orders)
set_source_files_properties(plugins/orders_test.cpp PROPERTIES COMPILE_DEFINITIONS
  "STEPD_MESSAGE_PLUGIN=\"$<TARGET_FILE:message>\";STEPD_ORDERS_PLUGIN=\"$<TARGET_FILE:orders>\"")
stepd_add_test(program MORE_THREADS PCH plugin LIBRARIES stepd_program)
stepd_add_job_test("program/the example job bears every path" REAL PLUGINS program
  JOB ${PROJECT_SOURCE_DIR}/plugins/program/pack.json
  CONFIG ${PROJECT_SOURCE_DIR}/plugins/program/pack.toml)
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
stepd_add_test(stepctl TOGETHER MORE_THREADS PCH plain LIBRARIES stepd_stepctl stepctl_canned)
# Its `using namespace stepd` would make the name `stepctl` ambiguous in the files after it.
set_source_files_properties(stepctl/operations_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
add_dependencies(stepctl_test stepctl)
target_compile_definitions(stepctl_test PRIVATE STEPCTL_PATH="$<TARGET_FILE:stepctl>")

# What plays jobs by itself can switch bugs on.
add_subdirectory(planted)
add_subdirectory(next_schema)
stepd_add_test(rehearsal MORE_THREADS LIBRARIES stepd_planted stepd_sdk)
