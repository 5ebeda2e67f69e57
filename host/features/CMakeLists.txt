include(GNUInstallDirs)

stepd_add_room(stepd_features FOLDERS * */*
  LIBRARIES stepd_config stepd_exports stepd_operations stepd_rehearsal stepd_version stepd_workers
  PkgConfig::nghttp2 Poco::NetSSL)

# An entry of the table of operations is served by the function of its name, or by the one it names.
file(READ ${PROJECT_SOURCE_DIR}/host/operations/operations.json table)
string(JSON count LENGTH "${table}")
math(EXPR last "${count} - 1")
set(declarations)
set(rows)
foreach(number RANGE ${last})
  string(JSON id MEMBER "${table}" ${number})
  string(JSON role GET "${table}" ${id} role)  # without one the build ends here
  string(JSON like ERROR_VARIABLE none GET "${table}" ${id} like)
  string(JSON function ERROR_VARIABLE none GET "${table}" ${id} function)
  if(none)
    string(JSON function ERROR_VARIABLE none GET "${table}" ${like} function)
  endif()
  if(none)
    set(function ${id})
  endif()
  list(APPEND declarations "[[nodiscard]] Answer ${function}(const Scope& scope, Request& request)")
  string(APPEND rows "    Served{\"${id}\", ${function}},\n")
endforeach()
list(REMOVE_DUPLICATES declarations)
list(JOIN declarations ";\n" declarations)
configure_file(functions.hpp.in functions.hpp @ONLY)
target_include_directories(stepd_features PUBLIC ${CMAKE_BINARY_DIR})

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
