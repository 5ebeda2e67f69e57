# Each `@scenario` is a test for each bundled worker.

# tools/test runs these, with the Python and the Node worker.
set(core_scenarios "every outcome of execute|compensations and probes")
# The integration run has only these on the dev build, and only with the Node worker.
set(scenarios_in_dev "U8|cut connection|sent ahead|orderly restart")
# Coroutines differ from threads mainly in how they are stopped.
set(scenarios_with_asyncio "nothing overtakes|SIGTERM")
# This one takes ten leases, and depends on the daemon alone.
set(scenarios_only_with_node "parks alone")
# The tests of outages and adoption cover these for Go.
set(scenarios_long_with_go "parks alone|silent link|daemon that was killed")
# These wait for leases and timeouts.
set(scenarios_long_with_plugin "parks alone|silent|nothing overtakes|revoked")

file(GLOB scripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/*_scenarios.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${scripts})
set(check_worker ${CMAKE_CURRENT_LIST_DIR}/check_worker.py)
foreach(script IN LISTS scripts)
  file(STRINGS ${script} scenarios REGEX "^@scenario")
  list(TRANSFORM scenarios REPLACE "^@scenario\\(\"([^\"]+)\".*" "\\1")
  foreach(name IN LISTS scenarios)
    stepd_find_case(is_alone about_expiry name)
    foreach(worker python asyncio node go plugin)
      set(test "workers/${worker}/${name}")
      set(labels long_in_dev)
      if(worker MATCHES "python|node" AND name MATCHES "${core_scenarios}")
        set(labels core full_in_release)
      elseif(worker STREQUAL "node" AND name MATCHES "${scenarios_in_dev}")
        set(labels full_in_release)
      elseif((worker STREQUAL "python" AND name MATCHES "${scenarios_only_with_node}")
          OR (worker STREQUAL "go" AND name MATCHES "${scenarios_long_with_go}")
          OR (worker STREQUAL "plugin" AND name MATCHES "${scenarios_long_with_plugin}")
          OR (worker STREQUAL "asyncio" AND NOT name MATCHES "${scenarios_with_asyncio}"))
        set(test "long/${test}")
        set(labels long)
      endif()
      stepd_add_system_test("${test}" ${check_worker} ${worker} "${name}" LABELS ${labels}
        PROPERTIES RUN_SERIAL ${is_alone})
    endforeach()
    stepd_add_system_test("long/postgres/workers/${name}" ${check_worker} node "${name}"
      LABELS long PROPERTIES ENVIRONMENT STEPD_TEST_STORE=postgres RUN_SERIAL ${is_alone})
  endforeach()
endforeach()
