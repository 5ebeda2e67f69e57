#include <catch2/catch.hpp>

#include "tests/storage/postgres_schema.hpp"

namespace stepd::storage::testing {
namespace {

std::int64_t share_of(postgres::Connection& connection, std::int64_t parts) {
  return connection.query("SELECT 60 / $1", parts).front().get<std::int64_t>(0);
}

std::int64_t prepared_shares(postgres::Connection& connection) {
  const char* const count =
      "SELECT count(*) FROM pg_prepared_statements WHERE statement = 'SELECT 60 / $1'";
  return connection.query(count).front().get<std::int64_t>(0);
}

TEST_CASE("a repeated statement is prepared once and survives errors", "[postgres]") {
  postgres::Connection connection({.url = stores_url()});
  CHECK(share_of(connection, 1) + share_of(connection, 2) == 90);
  CHECK(prepared_shares(connection) == 0);

  // The first attempt to prepare it stands behind a statement that fails.
  connection.send("SELECT 1 / 0");
  CHECK_THROWS_AS(share_of(connection, 3), postgres::DatabaseError);
  for (int use = 0; use < 5; ++use) CHECK(share_of(connection, 4) == 15);
  CHECK_THROWS_AS(share_of(connection, 0), postgres::DatabaseError);

  CHECK(share_of(connection, 5) == 12);
  CHECK(prepared_shares(connection) == 1);
}

TEST_CASE("a connection whose statement is lost fails once and prepares no more", "[postgres]") {
  postgres::Connection connection({.url = stores_url()});
  for (int use = 0; use < 3; ++use) CHECK(share_of(connection, 4) == 15);

  connection.query("DEALLOCATE ALL");

  const auto is_away = [](const StoreError& error) { return error.kind == StoreError::Kind::away; };
  CHECK_THROWS_MATCHES(share_of(connection, 4), StoreError, Catch::Predicate<StoreError>(is_away));
  for (int use = 0; use < 5; ++use) CHECK(share_of(connection, 4) == 15);
  CHECK(prepared_shares(connection) == 0);
}

}  // namespace
}  // namespace stepd::storage::testing
