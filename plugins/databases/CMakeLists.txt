# What is the same for every database.
stepd_add_plugin_library(stepd_database_steps
  address.cpp answers.cpp connection.cpp fetch.cpp keywords.cpp load.cpp offset_times.cpp
  once_table.cpp outbox_claim.cpp outbox_rows.cpp pool.cpp refused_job.cpp row_file.cpp run_sql.cpp
  sql_backend.cpp steps.cpp table_columns.cpp void_rows.cpp)
target_link_libraries(stepd_database_steps PUBLIC stepd_rows stepd::sdk Boost::headers)

# stepd_add_database(<name> LIBRARY <library> <source>...): a plugin needs the library of its own
# database, and no other.
function(stepd_add_database name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "LIBRARY" "")
  stepd_add_plugin_library(stepd_${name} ${arg_UNPARSED_ARGUMENTS})
  target_link_libraries(stepd_${name} PUBLIC stepd_database_steps PRIVATE ${arg_LIBRARY})
  stepd_add_bundled_plugin(${name} ${name}_plugin.cpp)
  target_link_libraries(${name} PRIVATE stepd_${name})
endfunction()

stepd_add_database(sqlite LIBRARY SQLite3::SQLite3 sqlite.cpp)
stepd_add_database(postgres LIBRARY PkgConfig::libpq postgres.cpp postgres_array.cpp)
stepd_add_database(mariadb LIBRARY PkgConfig::mariadb mariadb.cpp mariadb_errors.cpp
  mariadb_url.cpp)

# All but the entry points, so that tests reach it without loading a module.
add_library(stepd_databases INTERFACE)
target_link_libraries(stepd_databases INTERFACE stepd_sqlite stepd_postgres stepd_mariadb
  SQLite3::SQLite3 PkgConfig::libpq PkgConfig::mariadb)
