# The storms: the real programs are killed or cut off again and again, and judged from outside.

# stepd_add_storm(<name> <script> <argument>...): a name that begins with `long/` is for long runs.
# Those storms run on the release build, because one of them can take hours under the sanitizers.
function(stepd_add_storm name script)
  set(options LABELS storm PROPERTIES TIMEOUT 1200 COST 1000 PROCESSORS 2)
  if(name MATCHES "^crash/N1")  # Its hosts have short leases.
    list(APPEND options RUN_SERIAL ON)
  endif()
  # The time of P2 and D11 goes into databases or a model of the disk, which are not sanitized.
  # The storms J2, N1 and M9 would add minutes under the sanitizers.
  if(name MATCHES "^crash/(P2|D11|J2|N1|M9)")
    list(INSERT options 1 long_in_dev)
  elseif(name MATCHES "^crash/D2")
    list(INSERT options 1 core full_in_release)
  elseif(name MATCHES "^long/")
    set(options LABELS long release PROPERTIES TIMEOUT 7200 PROCESSORS 2)
  endif()
  stepd_add_system_test("${name}" ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/${script} ${ARGN} ${options})
endfunction()

stepd_add_storm("crash/D2: what was acknowledged outlives sixty kills" kill_storm.py --kills 60)
stepd_add_storm("long/D2: what was acknowledged outlives a thousand kills"
  kill_storm.py --kills 1000)

# The library is preloaded, so it can depend on no sanitizer's runtime.
add_library(file_journal MODULE ${CMAKE_CURRENT_LIST_DIR}/file_journal.c)
target_compile_options(file_journal PRIVATE -fno-sanitize=all -U_FORTIFY_SOURCE)
target_link_options(file_journal PRIVATE -fno-sanitize=all)
target_link_libraries(file_journal PRIVATE ${CMAKE_DL_LIBS})
set_target_properties(file_journal PROPERTIES
  PREFIX "" C_VISIBILITY_PRESET default INTERPROCEDURAL_OPTIMIZATION OFF
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
stepd_add_storm("crash/D11: what was acknowledged outlives power cuts and failed syncs"
  power_cuts.py --cuts 4)
stepd_add_storm("long/D11: what was acknowledged outlives a power cut at every sync"
  power_cuts.py --long)

stepd_add_storm("crash/J2: no job is lost over forty replacements of its plugin"
  replacement_storm.py --replacements 40)
stepd_add_storm("long/J2: no job is lost over a thousand replacements of its plugin"
  replacement_storm.py --replacements 1000)

stepd_add_storm("crash/M9: every message is counted once over kill after kill"
  message_storm.py --messages 1500)
stepd_add_storm("long/M9: a hundred thousand messages are counted once over kills"
  message_storm.py --messages 100000)

# Orders with their mails, while the application, stepd and the database are killed in turn.
if(STEPD_CONNECTORS)
  add_executable(order_placer ${CMAKE_CURRENT_LIST_DIR}/order_placer.cpp)
  target_link_libraries(order_placer PRIVATE stepd_client stepd_build_options SQLite3::SQLite3
    PkgConfig::libpq PkgConfig::mariadb PkgConfig::mongoc)
  stepd_compile_quickly(order_placer)
endif()
stepd_add_storm("crash/P2: no kill leaves an order without its job or a job without its order"
  order_storm.py --orders 300)
stepd_add_storm("crash/P2: no kill separates an order from its job on MongoDB"
  order_storm.py --orders 120 --databases mongodb)
stepd_add_storm("long/P2: ten thousand orders on each database have their jobs over kills"
  order_storm.py --orders 10000)
foreach(database mongodb mysql)
  stepd_add_storm("long/P2: three thousand orders on ${database} have their jobs over kills"
    order_storm.py --orders 3000 --databases ${database})
endforeach()

# Four hosts on one PostgreSQL. A round deals each kind of failure once.
stepd_add_storm("crash/N1 N4 N5 N6: four hosts move money through every kind of failure"
  cluster_storm.py --rounds 1)
stepd_add_storm("long/N1 N4 N5 N6: four hosts move money through twenty rounds of failures"
  cluster_storm.py --rounds 20)

# Python and Node workers. These storms mostly wait for leases, so they count as one processor.
# The first runs beside other tests, and no stall may end a lease during its deploy.
set(worker_storm ${CMAKE_CURRENT_LIST_DIR}/worker_storm.py)
set(worker_storm_options LABELS storm long_in_dev PROPERTIES TIMEOUT 1200 COST 1000)
stepd_add_system_test("crash/U4 U5 U6 U7: workers move money through a deploy and failures"
  ${worker_storm} --failures kill_worker freeze_worker cut_connections replace_host freeze_host
  kill_and_restart_host --lease 6 ${worker_storm_options})
stepd_add_system_test("crash/U4 U6 U7: workers move money while three hosts fail"
  ${worker_storm} --hosts 3 --failures kill_host silence_database drain_host cut_connections
  --no-deploy ${worker_storm_options} RUN_SERIAL ON)
foreach(language python node)
  stepd_add_system_test("crash/U5 U10: bad jobs hurt no healthy saga on a ${language} worker"
    ${CMAKE_CURRENT_LIST_DIR}/bad_job_storm.py ${language} ${worker_storm_options})
endforeach()
stepd_add_storm("long/U4 U5 U6 U7: workers move money through ten rounds of failures"
  worker_storm.py --rounds 10)
stepd_add_storm("long/U4 U5 U6 U7: workers of three hosts move money through ten rounds"
  worker_storm.py --hosts 3 --rounds 10)

stepd_add_system_test("crash/I10 I11 I12 I13: wallets conserve money over deploys cancels and kills"
  ${CMAKE_CURRENT_LIST_DIR}/instance_storm.py ${worker_storm_options} RUN_SERIAL ON)
stepd_add_storm("long/I10 I11 I12 I13: wallets conserve money through six rounds of failures"
  instance_storm.py --long)

add_test(NAME "crash/the oracle of the storm finds every planted lie"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_LIST_DIR}/oracle.py --self-test)
add_test(NAME "crash/the audit of the order storm finds every planted lie"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_LIST_DIR}/order_audit.py --self-test)
add_test(NAME "crash/the judge of the cluster storm finds every planted fault"
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/end_to_end/witness_plugin.py
          --self-test)
