stepd_add_plugin_library(stepd_mongodb backend.cpp bson.cpp connection.cpp errors.cpp steps.cpp)
target_link_libraries(stepd_mongodb PUBLIC stepd_database_steps PRIVATE PkgConfig::mongoc)
stepd_add_bundled_plugin(mongodb plugin.cpp)
target_link_libraries(mongodb PRIVATE stepd_mongodb)
