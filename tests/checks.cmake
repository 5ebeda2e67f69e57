# What is true of the text of the tree, and that each check finds what it is there to find.
foreach(check abi layers plugin_versions rules style way_back)
  set(script ${PROJECT_SOURCE_DIR}/tools/check_${check}.py)
  add_test(NAME ${check} COMMAND ${Python3_EXECUTABLE} ${script})
  add_test(NAME ${check}_self_test COMMAND ${Python3_EXECUTABLE} ${script} --self-test)
endforeach()
add_test(NAME ledger_audit
  COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/audit_ledgers.py --self-test)
add_test(NAME generated COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/generate --check)
add_test(NAME format COMMAND ${PROJECT_SOURCE_DIR}/tools/check_format)
add_test(NAME lint COMMAND ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/check_lint.py)
add_test(NAME lint_self_test
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/lint/lint_test.py)
set_tests_properties(lint lint_self_test PROPERTIES SKIP_RETURN_CODE 77)
add_test(NAME release_without_tests
  COMMAND ${CMAKE_COMMAND} -D SOURCE=${PROJECT_SOURCE_DIR}
          -D WORK=${CMAKE_CURRENT_BINARY_DIR}/release_without_tests
          -P ${CMAKE_CURRENT_SOURCE_DIR}/release_without_tests.cmake)
# Every run checks the lines that have changed since a commit up to which all were checked. Move
# that commit forward to keep the run short. A long run checks all lines since linting began.
set(tidy ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/tools/check_tidy.py ${CMAKE_BINARY_DIR})
add_test(NAME tidy COMMAND ${tidy} ce54c5fe)
add_test(NAME long/tidy COMMAND ${tidy})
set_tests_properties(tidy PROPERTIES TIMEOUT 1800 SKIP_RETURN_CODE 77 RUN_SERIAL ON)
set_tests_properties(long/tidy PROPERTIES TIMEOUT 7200 SKIP_RETURN_CODE 77 LABELS long)
set_tests_properties(format lint lint_self_test release_without_tests tidy
  PROPERTIES LABELS integration COST 500)
add_test(NAME test_runner
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/runner/runner_test.py)
add_test(NAME setup COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/runner/setup_test.py)

add_subdirectory(model_checking)
