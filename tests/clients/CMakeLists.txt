add_executable(client_driver driver.cpp)
target_link_libraries(client_driver PRIVATE stepd_client stepd_build_options SQLite3::SQLite3
  PkgConfig::libpq PkgConfig::mariadb PkgConfig::mongoc)
stepd_compile_quickly(client_driver)
