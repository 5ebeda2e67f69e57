# All but the entry point, so that tests reach it without loading a module.
stepd_add_plugin_library(stepd_bank ledger.cpp ledgers.cpp sqlite.cpp steps.cpp)
target_link_libraries(stepd_bank PUBLIC stepd_build_options stepd::sdk Boost::headers
  SQLite3::SQLite3)

stepd_add_bundled_plugin(bank plugin.cpp)
target_link_libraries(bank PRIVATE stepd_bank)
