stepd_add_plugin_library(stepd_mongodb
  backend.cpp bson.cpp connection.cpp errors.cpp extended_json.cpp steps.cpp)
target_link_libraries(stepd_mongodb PUBLIC stepd_database_steps PRIVATE PkgConfig::mongoc)
# libbson puts an alignment on its typedefs, which clang drops when they are template arguments.
target_compile_options(stepd_mongodb PRIVATE $<$<CXX_COMPILER_ID:Clang>:-Wno-align-mismatch>)
stepd_add_bundled_plugin(mongodb plugin.cpp)
target_link_libraries(mongodb PRIVATE stepd_mongodb)
