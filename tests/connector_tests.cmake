# The tests in C++ of the connectors and of the client, which need their libraries and servers.
# Each needs the label `integration`, because the default run does not include this file.
pkg_check_modules(libmosquitto REQUIRED IMPORTED_TARGET libmosquitto)

stepd_add_test(grpc INTEGRATION PCH plugin LIBRARIES stepd_grpc_steps)
stepd_add_job_test("grpc/the example job has no path that breaks a promise" PLUGINS grpc
  JOB ${PROJECT_SOURCE_DIR}/plugins/grpc/order.json)
set_tests_properties("grpc/the example job has no path that breaks a promise"
  PROPERTIES LABELS integration)
add_subdirectory(grpc)
stepd_add_test(remote INTEGRATION PCH plugin LIBRARIES stepd_remote Poco::NetSSL SQLite3::SQLite3)
target_sources(remote_test PRIVATE plugins/servers.cpp)
add_subdirectory(remote)
stepd_add_test(databases MORE_THREADS INTEGRATION TOGETHER PCH plugin LIBRARIES stepd_databases)
stepd_add_test(brokers MORE_THREADS INTEGRATION TOGETHER PCH plugin
  LIBRARIES stepd_brokers PkgConfig::libmosquitto)
stepd_add_test(client MORE_THREADS INTEGRATION TOGETHER FULL PCH plugin
  LIBRARIES stepd_client stepd_databases)
foreach(folder databases client)
  add_test(NAME "${folder}/on MySQL 8" COMMAND ${Python3_EXECUTABLE}
    ${CMAKE_CURRENT_SOURCE_DIR}/databases/on_mysql.py ${CMAKE_BINARY_DIR} ${folder}_test)
  set_tests_properties("${folder}/on MySQL 8" PROPERTIES
    LABELS integration COST 500 TIMEOUT 900 SKIP_RETURN_CODE 77)
endforeach()
stepd_add_test(mail INTEGRATION TOGETHER PCH plugin LIBRARIES stepd_mail)
stepd_add_test(sms INTEGRATION TOGETHER PCH plugin LIBRARIES stepd_sms Poco::NetSSL)
target_sources(sms_test PRIVATE plugins/servers.cpp)
