#include "tests/databases/shop.hpp"

#include <sqlite3.h>

#include <catch2/catch.hpp>
#include <chrono>
#include <stdexcept>

#include "tests/support/database_server.hpp"

using namespace std::chrono_literals;
using databases::Connection;
using databases::Driver;

namespace {

/// Short enough for a test to wait for; MariaDB knows whole seconds.
constexpr databases::Patience patience{.connect = 2s, .lock = 300ms, .answer = 10s, .notice = 10ms};

[[nodiscard]] databases::ConfiguredDatabase entry_for(const Driver& driver,
                                                      const std::filesystem::path& folder) {
  databases::ConfiguredDatabase entry{.name = "orders"};
  if (&driver == &databases::sqlite) {
    entry.file = (folder / "orders.db").string();
    sqlite3* made = nullptr;
    REQUIRE(sqlite3_open(entry.file.c_str(), &made) == SQLITE_OK);
    REQUIRE(sqlite3_exec(made, "PRAGMA user_version = 1", nullptr, nullptr, nullptr) == SQLITE_OK);
    sqlite3_close(made);
  } else if (&driver == &databases::postgres) {
    entry.url = stepd::support::postgres_server().url("orders");
  } else {
    entry.url = stepd::support::mariadb_server().url("orders");
  }
  return entry;
}

}  // namespace

std::string Shop::key_of(const std::string& job) {
  return job + "/transaction/" + std::to_string(static_cast<int>(stepd::Phase::execute));
}

Shop::Shop(const Driver& kind)
    : driver{kind},
      entry{entry_for(kind, folder.path())},
      databases{std::make_shared<databases::Databases>(kind, patience)},
      plugin_{std::make_unique<stepd::Plugin>(kind.plugin, "0")} {
  databases::describe(*plugin_, databases);
  static_cast<void>(plugin_->abi());  // complete before threads read it
  configure(entry);
  const auto connection = connect();
  for (const char* table : {"stepd_once", "orders"}) {
    connection->run(std::string{"DROP TABLE IF EXISTS "} + table);
  }
  connection->run("CREATE TABLE orders (id INTEGER PRIMARY KEY, article VARCHAR(40))");
  run_all(*connection, stepd::once_table(driver.dialect, "orders"));
}

std::unique_ptr<Connection> Shop::connect() const {
  return driver.open({.name = "orders", .file = entry.file, .url = entry.url}, patience);
}

void Shop::run_all(Connection& connection, const std::string& statements) {
  for (std::size_t at = 0, end = 0; at < statements.size(); at = end + 2) {
    end = statements.find(";\n", at);
    connection.run(statements.substr(at, end - at));
  }
}

void Shop::place(Connection& connection, const std::string& key, const std::string& output) {
  connection.run("INSERT INTO orders SELECT count(*) + 1, 'cup' FROM orders AS o");
  const stepd::OnceRow row{.execute_key = key, .state = "done", .output = output};
  const auto inserted = connection.run(stepd::once_insert(row, "orders")).changed;
  if (inserted != 1) throw std::runtime_error{"the row has gone into no table"};
}

std::int64_t Shop::orders() const {
  return connect()->run("SELECT count(*) AS n FROM orders").rows.at(0).at("n").as_int64();
}

stepd::testing::Ending Shop::check_back(const std::string& database, const std::string& job) const {
  auto rehearsal = rehearse("committed");
  rehearsal.surroundings.job_id = job;
  return rehearsal.execute(boost::json::value{{"database", database}});
}

stepd::testing::Rehearsal Shop::rehearse(const std::string& step, const std::string& id) const {
  stepd::testing::Rehearsal rehearsal{*plugin_, std::string{driver.plugin} + "." + step};
  rehearsal.surroundings.step_id = id;
  return rehearsal;
}

void Shop::configure(const databases::ConfiguredDatabase& database) const {
  plugin_->init(stepd::json_text(databases::Settings{{database}}));
}

std::vector<const Driver*> every_database() {
  if (stepd::support::on_mysql()) return {&databases::mariadb};
  return {&databases::sqlite, &databases::postgres, &databases::mariadb};
}
