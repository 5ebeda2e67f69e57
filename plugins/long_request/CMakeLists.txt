# All but the entry point, so that tests reach it without loading a module.
stepd_add_plugin_library(stepd_long_request partner.cpp records.cpp steps.cpp)
target_link_libraries(stepd_long_request PUBLIC stepd_http_exchange stepd::sdk Boost::headers
  SQLite3::SQLite3)

stepd_add_bundled_plugin(long_request plugin.cpp)
target_link_libraries(long_request PRIVATE stepd_long_request)
