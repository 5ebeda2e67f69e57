cmake_minimum_required(VERSION 4.4)
project(shop LANGUAGES C CXX)
find_package(stepd REQUIRED COMPONENTS client)
find_package(SQLite3 REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(postgres REQUIRED IMPORTED_TARGET libpq)
pkg_check_modules(mariadb REQUIRED IMPORTED_TARGET libmariadb)

# The application.
add_executable(shop shop.cpp)
target_compile_features(shop PRIVATE cxx_std_23)
target_compile_definitions(shop PRIVATE
  SHOP_STATEMENTS="${CMAKE_CURRENT_SOURCE_DIR}/statements.json")
target_link_libraries(shop PRIVATE stepd::client SQLite3::SQLite3 PkgConfig::postgres
  PkgConfig::mariadb)

# The plugin with the step that takes the money.
stepd_add_plugin(shop_steps steps.cpp)
target_link_libraries(shop_steps PRIVATE SQLite3::SQLite3)
