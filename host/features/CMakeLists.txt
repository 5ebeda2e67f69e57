include(GNUInstallDirs)

stepd_add_room(stepd_features FOLDERS * */*
  LIBRARIES stepd_config stepd_exports stepd_operations stepd_version stepd_workers stepd_workshop
  PkgConfig::nghttp2 Poco::NetSSL)

# An entry of the table of operations is served by the function of its name, or by the one it names.
stepd_generate(cpp_types declarations routes)
configure_file(functions.hpp.in functions.hpp @ONLY)
configure_file(functions.cpp.in functions.cpp @ONLY)
target_sources(stepd_features PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/functions.cpp)

# The schemas that the daemon serves are part of the executable.
foreach(schema job definition)
  set(schema_file ${CMAKE_CURRENT_SOURCE_DIR}/${schema}s/${schema}.schema.json)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${schema_file})
  file(READ ${schema_file} ${schema}_schema_text)
  install(FILES ${schema_file} DESTINATION ${CMAKE_INSTALL_DATADIR}/stepd)
endforeach()
configure_file(resources.cpp.in resources.cpp @ONLY)
target_sources(stepd_features PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/resources.cpp)
install(FILES monitoring/alerts.yml monitoring/grafana.json
  DESTINATION ${CMAKE_INSTALL_DATADIR}/stepd)
