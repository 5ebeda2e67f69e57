#include <libpq-fe.h>
#include <mysql.h>
#include <sqlite3.h>

#include <catch2/catch.hpp>
#include <memory>
#include <stepd/client/mariadb.hpp>
#include <stepd/client/outbox.hpp>
#include <stepd/client/postgres.hpp>
#include <stepd/client/sqlite.hpp>

#include "plugins/databases/mariadb_url.hpp"
#include "tests/databases/outbox_shop.hpp"

using stepd::client::Job;
using stepd::client::Outbox;
using Ids = std::vector<std::string>;

namespace {

[[nodiscard]] Job mail() { return Job("mail").step("it", "demo.greet", {{"name", "Ada"}}); }

/// The order's own transaction on a connection of the application's library: begin, write, commit.
template <class Connection, class Run>
Ids write_both(OutboxShop& outbox, Connection connection, const Run& run) {
  CHECK_THROWS_AS(Outbox(connection).submit(mail()), stepd::client::DatabaseFailed);
  run("BEGIN");
  static_cast<void>(Outbox(connection).submit(mail()));
  run("ROLLBACK");
  run("BEGIN");
  const Outbox writer(connection);
  const Ids ids{writer.submit(mail()), writer.publish("shop.ordered", {{"order", 7}}, "order-7")};
  run("COMMIT");
  CHECK(outbox.fetched() == ids);
  return ids;
}

}  // namespace

TEST_CASE("P15: what an application writes with its own connection is there with its commit") {
  SECTION("SQLite") {
    OutboxShop outbox{databases::sqlite};
    sqlite3* opened = nullptr;
    REQUIRE(sqlite3_open(outbox.shop.entry.file.c_str(), &opened) == SQLITE_OK);
    const std::unique_ptr<sqlite3, decltype(&sqlite3_close)> connection{opened, &sqlite3_close};
    write_both(outbox, opened, [&](const char* sql) {
      REQUIRE(sqlite3_exec(opened, sql, nullptr, nullptr, nullptr) == SQLITE_OK);
    });
    CHECK(outbox.fetching.observed.published.at(1).correlation == "order-7");
    CHECK(outbox.fetching.observed.published.at(1).body == R"({"order":7})");
  }
  SECTION("PostgreSQL") {
    OutboxShop outbox{databases::postgres};
    const std::unique_ptr<PGconn, decltype(&PQfinish)> connection{
        PQconnectdb(outbox.shop.entry.url.c_str()), &PQfinish};
    write_both(outbox, connection.get(),
               [&](const char* sql) { PQclear(PQexec(connection.get(), sql)); });
  }
  SECTION("MariaDB") {
    OutboxShop outbox{databases::mariadb};
    const auto url = databases::MariadbUrl::from(outbox.shop.entry.url);
    const std::unique_ptr<MYSQL, decltype(&mysql_close)> connection{mysql_init(nullptr),
                                                                    &mysql_close};
    REQUIRE(mysql_real_connect(connection.get(), nullptr, url.user.c_str(), "",
                               url.database.c_str(), 0, url.socket.c_str(), 0) != nullptr);
    write_both(outbox, connection.get(),
               [&](const char* sql) { REQUIRE(mysql_query(connection.get(), sql) == 0); });
  }
}

TEST_CASE("an outbox takes a function that runs SQL and refuses what stepd could not take") {
  std::string sql;
  const Outbox outbox(
      [&sql](const std::string& text) {
        sql = text;
        return 1;
      },
      "acme");

  const std::string id = outbox.submit(mail());

  CHECK(sql.find("'" + id + "', 'acme', 'job'") != std::string::npos);
  CHECK_THROWS_AS(outbox.submit(mail().rerun_unsuccessful()), stepd::client::Refused);
  CHECK_THROWS_AS(outbox.publish(""), stepd::client::Refused);
  CHECK_THROWS_AS(outbox.publish("shop.ordered", {}, "o'neil"), stepd::client::Refused);
  CHECK_THROWS_AS(Outbox([](const std::string&) { return 0; }).submit(mail()),
                  stepd::client::DatabaseFailed);
}

TEST_CASE("an outbox writes numbers as people do") {
  std::string sql;
  const Outbox outbox([&sql](const std::string& text) {
    sql = text;
    return 1;
  });

  outbox.publish("shop.ordered", {{"price", 12.5}});
  CHECK(sql.find(stepd::detail::base64_of(R"({"price":12.5})")) != std::string::npos);

  outbox.submit(Job(boost::json::object{{"priority", 12.5}}));
  CHECK(sql.find(stepd::detail::base64_of(R"({"priority":12.5})")) != std::string::npos);
}
