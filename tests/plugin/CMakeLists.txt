# Small plugins that are good or bad in one way each, nearly all built without the SDK's C++ face,
# and the program that tries them as the daemon does.

set(modules ${CMAKE_CURRENT_BINARY_DIR}/modules)

# stepd_add_test_module(<name> <source> [DEFINITIONS ...] [LINK_OPTIONS ...]): <name>.so
function(stepd_add_test_module name source)
  cmake_parse_arguments(PARSE_ARGV 2 arg "" "" "DEFINITIONS;LINK_OPTIONS")
  add_library(test_module_${name} MODULE modules/${source})
  target_link_libraries(test_module_${name} PRIVATE stepd_sdk)
  target_include_directories(test_module_${name} PRIVATE ${PROJECT_SOURCE_DIR})
  target_compile_definitions(test_module_${name} PRIVATE ${arg_DEFINITIONS})
  target_link_options(test_module_${name} PRIVATE ${arg_LINK_OPTIONS})
  set_target_properties(test_module_${name} PROPERTIES
    PREFIX "" OUTPUT_NAME ${name} LIBRARY_OUTPUT_DIRECTORY ${modules}
    C_VISIBILITY_PRESET hidden CXX_VISIBILITY_PRESET hidden
    POSITION_INDEPENDENT_CODE ON)
  add_dependencies(plugin_test test_module_${name})
endfunction()

stepd_add_test_module(good echo.c)
stepd_add_test_module(good_newer echo.c DEFINITIONS MODULE_VERSION="1.10.0")
stepd_add_test_module(good_rebuilt echo.c DEFINITIONS MODULE_DESCRIPTION="the same, built again")
stepd_add_test_module(good_greedy echo.c
  DEFINITIONS MODULE_VERSION="2.0.0" MODULE_TYPE="other.echo")
stepd_add_test_module(other echo.c DEFINITIONS MODULE_ID="test.other" MODULE_TYPE="other.echo")
stepd_add_test_module(same_type echo.c DEFINITIONS MODULE_ID="test.same_type")
stepd_add_test_module(newer_abi echo.c DEFINITIONS MODULE_ID="test.future" MODULE_ABI_MINOR=8)
stepd_add_test_module(two_faces echo.c
  DEFINITIONS MODULE_ID="test.two_faces" MODULE_CODE_ID="test.another")
stepd_add_test_module(no_note echo.c DEFINITIONS MODULE_WITHOUT_NOTE)
stepd_add_test_module(no_entry no_entry.c)
stepd_add_test_module(null_entry null_entry.c)
stepd_add_test_module(bad_saga bad_saga.c)
stepd_add_test_module(crashing loading.c DEFINITIONS MODULE_CRASHES)
stepd_add_test_module(exiting loading.c DEFINITIONS MODULE_EXITS)
stepd_add_test_module(segfaulting loading.c DEFINITIONS MODULE_SEGFAULTS)
stepd_add_test_module(recursing loading.c DEFINITIONS MODULE_RECURSES)
stepd_add_test_module(flooding loading.c DEFINITIONS MODULE_FLOODS)
stepd_add_test_module(forking loading.c DEFINITIONS MODULE_FORKS)
stepd_add_test_module(hanging loading.c DEFINITIONS MODULE_HANGS)
stepd_add_test_module(unresolved loading.c DEFINITIONS MODULE_MISSES_A_FUNCTION
  LINK_OPTIONS -Wl,-z,undefs)
stepd_add_test_module(afraid loading.c DEFINITIONS MODULE_FEARS_DESCRIPTOR=200)
stepd_add_test_module(wanting_apart loading.c DEFINITIONS MODULE_WANTS_TO_BE_APART)
stepd_add_test_module(versions versions.c)
stepd_add_test_module(versions_failing versions.c DEFINITIONS MODULE_FAILS)
stepd_add_test_module(init init.c)
stepd_add_test_module(aborting_init bad_init.c DEFINITIONS MODULE_ID="test.aborting_init")
stepd_add_test_module(hanging_init bad_init.c
  DEFINITIONS MODULE_ID="test.hanging_init" MODULE_HANGS)
stepd_add_test_module(ends_stepd_on_load loading.c DEFINITIONS _GNU_SOURCE MODULE_ENDS_STEPD)
stepd_add_test_module(ends_stepd_by_thread bad_init.c
  DEFINITIONS _GNU_SOURCE MODULE_ENDS_STEPD MODULE_ID="test.bad_init")
stepd_add_test_module(undescribed undescribed.cpp)
stepd_add_test_module(throwing throwing.cpp)
stepd_add_test_module(calls calls.c)
stepd_add_test_module(by_configuration by_configuration.c)

add_executable(probe_for_tests probe/probe.cpp)
target_link_libraries(probe_for_tests PRIVATE stepd_plugin_host)
stepd_use_pch(probe_for_tests engine)
add_dependencies(plugin_test probe_for_tests)

target_compile_definitions(plugin_test PRIVATE
  STEPD_TEST_MODULES="${modules}"
  STEPD_TEST_PROBE="$<TARGET_FILE:probe_for_tests>")
