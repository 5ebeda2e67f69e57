#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <future>

#include "tests/databases/shop.hpp"
#include "tests/support/child_process.hpp"
#include "tests/support/database_server.hpp"

using databases::SqlError;
using databases::Trouble;
using stepd::testing::Ending;
using stepd::testing::Outcome;

namespace {

constexpr const char* yes = R"({"committed":true,"output":{"order":7}})";
constexpr const char* no = R"({"committed":false,"output":null})";

[[nodiscard]] Trouble trouble_of(const std::function<void()>& body) {
  try {
    body();
  } catch (const SqlError& error) {
    return error.trouble();
  }
  FAIL("nothing was thrown");
  return Trouble::failed;
}

void set_isolation(databases::Connection& connection, const databases::Driver& driver,
                   const std::string& level) {
  const bool is_postgres = &driver == &databases::postgres;
  const std::string session = is_postgres ? "SESSION CHARACTERISTICS AS " : "SESSION ";
  connection.run("SET " + session + "TRANSACTION ISOLATION LEVEL " + level);
}

}  // namespace

TEST_CASE("P7: a table that has lost its key decides nothing") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  connection->run("ALTER TABLE stepd_once RENAME TO with_key");
  connection->run("CREATE TABLE stepd_once AS SELECT * FROM with_key");
  connection->run("CREATE UNIQUE INDEX other ON stepd_once (execute_key, state)");
  connection->run("CREATE UNIQUE INDEX wider ON stepd_once (execute_key, part, state)");
  const boost::json::value asked{{"database", "orders"}};

  const Ending ending = shop.rehearse("committed").execute(asked);

  CHECK(ending.outcome == Outcome::retry);
  CHECK_THAT(ending.message, Catch::Contains("has no key"));
  CHECK_THAT(shop.rehearse("inspect").execute(asked).output.value_or(""),
             Catch::Contains("has no key"));
  CHECK(connection->run("SELECT 1 FROM stepd_once WHERE state = 'void'").rows.empty());
}

TEST_CASE("P2: a committed row answers a check-back with its output") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  connection->begin();
  Shop::place(*connection);
  connection->commit();

  const Ending first = shop.check_back();
  const Ending again = shop.check_back();

  CHECK(first.output == yes);
  CHECK(again.output == yes);
  CHECK(shop.orders() == 1);
}

TEST_CASE("P2: a row without an output answers that it is committed") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  connection->begin();
  Shop::place(*connection, Shop::key_of(), "");
  connection->commit();

  CHECK(shop.check_back().output == R"({"committed":true,"output":null})");
}

TEST_CASE("P5: a check-back that finds no row keeps it from ever being written") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};

  const Ending asked = shop.check_back();
  const auto late = shop.connect();
  late->begin();
  const Trouble trouble = trouble_of([&] { Shop::place(*late); });
  // Only PostgreSQL would refuse a commit now (P6).
  const bool is_open = late->in_transaction();
  late->roll_back();

  CHECK(asked.output == no);
  CHECK(trouble == Trouble::duplicate);
  CHECK(is_open);
  CHECK(shop.orders() == 0);
  CHECK(shop.check_back().output == no);
}

TEST_CASE("P6: a transaction that began before the check-back cannot write its row either") {
  const auto* driver = GENERATE(&databases::postgres, &databases::mariadb);
  const std::string level = GENERATE("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE");
  CAPTURE(driver->plugin, level);
  const Shop shop{*driver};
  const auto late = shop.connect();
  const std::string as =
      driver == &databases::postgres ? "SESSION CHARACTERISTICS AS " : "SESSION ";
  late->run("SET " + as + "TRANSACTION ISOLATION LEVEL " + level);
  late->begin();
  late->run("SELECT article FROM orders WHERE id = 1");

  const Ending asked = shop.check_back();
  const Trouble trouble = trouble_of([&] { Shop::place(*late); });
  late->roll_back();

  CHECK(asked.output == no);
  CHECK(trouble == Trouble::duplicate);
  CHECK(shop.orders() == 0);
}

TEST_CASE("P6: in SQLite an older snapshot keeps the late row out at once") {
  const Shop shop{databases::sqlite};
  const auto late = shop.connect();
  late->run("PRAGMA journal_mode = WAL");
  late->run("BEGIN");
  late->run("SELECT article FROM orders WHERE id = 1");

  const Ending asked = shop.check_back();
  const Trouble trouble = trouble_of([&] { Shop::place(*late); });
  late->roll_back();

  CHECK(asked.output == no);
  CHECK(trouble == Trouble::locked);
  CHECK(shop.orders() == 0);
}

TEST_CASE("P7: a transaction that has not ended is no answer") {
  const auto* driver = GENERATE(from_range(every_database()));
  const bool is_committed = GENERATE(true, false);
  CAPTURE(driver->plugin, is_committed);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  connection->begin();
  Shop::place(*connection);

  const Ending before = shop.check_back();
  if (is_committed) connection->commit();
  connection->roll_back();
  const Ending after = shop.check_back();

  CHECK(before.outcome == Outcome::retry);
  CHECK(before.code == "database_locked");
  CHECK(after.output == (is_committed ? yes : no));
  CHECK(shop.orders() == (is_committed ? 1 : 0));
}

TEST_CASE("transactions with keys of their own do not wait for each other") {
  const auto* driver = GENERATE(&databases::postgres, &databases::mariadb);
  const std::string level = GENERATE("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE");
  CAPTURE(driver->plugin, level);
  const Shop shop{*driver};
  const auto begun = [&] {
    auto connection = shop.connect();
    set_isolation(*connection, *driver, level);
    connection->begin();
    return connection;
  };
  const auto first = begun();
  const auto second = begun();
  const auto write = [](databases::Connection& connection, const std::string& job) {
    const stepd::OnceRow row{.execute_key = Shop::key_of(job), .state = "done"};
    return connection.run(stepd::once_insert(row, "orders")).changed;
  };

  CHECK(write(*first, "job-5") == 1);
  CHECK(write(*second, "job-3") == 1);
  CHECK(shop.check_back("orders", "job-4").output == no);
  CHECK(shop.check_back("orders", "job-6").output == no);
  first->commit();
  second->commit();
  CHECK(shop.check_back("orders", "job-5").output == R"({"committed":true,"output":null})");
}

TEST_CASE("P5: an application that is killed in its transaction has committed nothing") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  int ready[2];
  REQUIRE(pipe(ready) == 0);
  stepd::support::ChildProcess application{[&] {
    const auto connection = shop.connect();
    connection->begin();
    Shop::place(*connection);
    static_cast<void>(write(ready[1], "r", 1));
    return pause();
  }};
  char placed = 0;
  REQUIRE(read(ready[0], &placed, 1) == 1);
  const Ending before = shop.check_back();

  application.kill_now();
  application.wait();
  Ending after = shop.check_back();
  while (after.outcome == Outcome::retry) after = shop.check_back();

  CHECK(before.code == "database_locked");
  CHECK(after.output == no);
  CHECK(shop.orders() == 0);
  close(ready[0]);
  close(ready[1]);
}

TEST_CASE("P5: a check-back that dies before its commit has decided nothing") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  auto dying = shop.connect();
  dying->begin();
  const stepd::OnceRow row{.execute_key = Shop::key_of(), .state = "void"};
  REQUIRE(dying->run(stepd::once_insert(row, "orders")).changed == 1);
  dying.reset();

  const auto connection = shop.connect();
  connection->begin();
  Shop::place(*connection);
  connection->commit();

  CHECK(shop.check_back().output == yes);
}

TEST_CASE("P2: whoever comes first the shop and the answer agree") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  int committed = 0;
  for (int job = 0; job < 30; ++job) {
    const std::string id = "job-" + std::to_string(job);
    // The shop connects first, because a check-back's slow commit can lock that out in SQLite.
    const auto connection = shop.connect();
    auto order = std::async(std::launch::async, [&] {
      try {
        connection->begin();
        Shop::place(*connection, Shop::key_of(id));
        connection->commit();
        return true;
      } catch (const SqlError&) {
        connection->roll_back();
        return false;
      }
    });

    Ending asked = shop.check_back("orders", id);
    while (asked.outcome == Outcome::retry) asked = shop.check_back("orders", id);

    const bool is_placed = order.get();
    committed += is_placed ? 1 : 0;
    CHECK(asked.output == (is_placed ? yes : no));
  }
  CHECK(shop.orders() == committed);
}

TEST_CASE("P11: of two transactions with one key one is committed") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto first = shop.connect();
  const auto second = shop.connect();
  first->begin();
  Shop::place(*first);
  first->commit();

  second->begin();
  const Trouble trouble = trouble_of([&] { Shop::place(*second); });
  second->roll_back();

  CHECK(trouble == Trouble::duplicate);
  CHECK(shop.orders() == 1);
  CHECK(shop.check_back().output == yes);
}

TEST_CASE("P7: a database that is down is no answer and asked again when it is back") {
  const Shop shop{databases::postgres};
  const Shop other{databases::mariadb};
  auto& postgres = stepd::support::postgres_server();
  auto& mariadb = stepd::support::mariadb_server();
  for (const Shop* one : {&shop, &other}) {
    const auto connection = one->connect();
    connection->begin();
    Shop::place(*connection);
    connection->commit();
    REQUIRE(one->check_back().output == yes);  // leaves a connection that goes stale
  }

  postgres.stop();
  mariadb.stop();
  const Ending down = shop.check_back();
  const Ending other_down = other.check_back();
  postgres.start();
  mariadb.start();

  CHECK(down.sentence().starts_with("retry cannot_connect: the database orders cannot be reached"));
  CHECK(other_down.sentence().starts_with("retry cannot_connect: the database orders"));
  CHECK(shop.check_back().output == yes);
  CHECK(other.check_back().output == yes);
}

TEST_CASE("P7: a connection that has gone stale is opened anew") {
  const auto* driver = GENERATE(&databases::postgres, &databases::mariadb);
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  REQUIRE(shop.check_back().output == no);

  if (driver == &databases::postgres) {
    stepd::support::postgres_server().stop();
    stepd::support::postgres_server().start();
  } else {
    stepd::support::mariadb_server().stop();
    stepd::support::mariadb_server().start();
  }

  CHECK(shop.check_back().output == no);
}

TEST_CASE("P7: a server that says nothing is no answer") {
  auto& server = stepd::support::mariadb_server();
  const Shop shop{databases::mariadb};

  server.send(SIGSTOP);
  const Ending asked = shop.check_back();
  server.send(SIGCONT);

  CHECK(asked.outcome == Outcome::retry);
  CHECK(asked.code == "cannot_connect");
  CHECK(shop.check_back().output == no);
}

TEST_CASE("P7: a database that takes no writes never says that nothing is there") {
  const auto* driver = GENERATE(&databases::postgres, &databases::mariadb);
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  if (driver == &databases::postgres) {
    connection->run("ALTER DATABASE orders SET default_transaction_read_only = on");
  } else {
    connection->run("CREATE USER IF NOT EXISTS reader");
    connection->run("GRANT SELECT ON orders.* TO reader");
    auto reader = shop.entry;
    reader.url = stepd::support::mariadb_server().url("orders", "reader");
    shop.configure(reader);
  }

  const Ending asked = shop.check_back();
  if (driver == &databases::postgres) {
    connection->run("ALTER DATABASE orders RESET default_transaction_read_only");
  }

  CHECK(asked.outcome == Outcome::retry);
  CHECK(asked.code == "read_only");
}

TEST_CASE("P7: a file that may not be written never says that nothing is there") {
  const Shop shop{databases::sqlite};
  chmod(shop.entry.file.c_str(), 0444);
  chmod(shop.folder.path().c_str(), 0755);

  // Root may write everything; this thread is nobody where it opens files.
  setfsuid(65534);
  const Ending asked = shop.check_back();
  setfsuid(geteuid());

  CHECK(asked.outcome == Outcome::retry);
  CHECK(asked.code == "read_only");
}

TEST_CASE("P8: a check-back makes no file and no table") {
  const Shop shop{databases::sqlite};
  const std::filesystem::path absent = shop.folder.path() / "absent.db";
  const std::filesystem::path empty = shop.folder.path() / "empty.db";
  std::ofstream{empty}.flush();

  shop.configure({.name = "orders", .file = absent.string()});
  const Ending no_file = shop.check_back();
  shop.configure({.name = "orders", .file = empty.string()});
  const Ending no_table = shop.check_back();

  CHECK(no_file.outcome == Outcome::retry);
  CHECK(no_file.code == "cannot_connect");
  CHECK(no_table.outcome == Outcome::retry);
  CHECK(no_table.code == "table_missing");
  CHECK(no_table.message ==
        "the database orders has no table stepd_once: run there what this prints: stepctl database "
        "table orders");
  CHECK_FALSE(std::filesystem::exists(absent));
  CHECK(std::filesystem::file_size(empty) == 0);
}

TEST_CASE("P8: the table of another database or version or none is no answer") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  const auto code_after = [&](const std::string& sql) {
    connection->run(sql);
    const Ending asked = shop.check_back();
    CHECK(asked.outcome == Outcome::retry);
    return asked.code;
  };

  CHECK(code_after("UPDATE stepd_once SET call_number = 2") == "table_other_version");
  CHECK(code_after("UPDATE stepd_once SET part = 'orders-copy', call_number = 1") ==
        "table_other_name");
  CHECK(code_after("DELETE FROM stepd_once") == "table_other_name");
  CHECK(code_after("DROP TABLE stepd_once") == "table_missing");
}

TEST_CASE("P7: a row that nobody understands is no answer") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  connection->begin();
  Shop::place(*connection);
  connection->commit();

  connection->run("UPDATE stepd_once SET output = 'no base64' WHERE state = 'done'");
  const Ending no_output = shop.check_back();
  connection->run("UPDATE stepd_once SET output = 'e30K' WHERE state = 'done'");
  const Ending trailing = shop.check_back();
  connection->run("UPDATE stepd_once SET output = 'Zm9v' WHERE state = 'done'");
  const Ending no_json = shop.check_back();
  connection->run("UPDATE stepd_once SET state = 'undone', output = NULL WHERE state = 'done'");
  const Ending undone = shop.check_back();

  CHECK(no_output.code == "bad_output");
  CHECK(trailing.output == R"({"committed":true,"output":{}})");
  CHECK(no_json.code == "bad_output");
  CHECK(undone.code == "committed_early");
  CHECK(undone.outcome == Outcome::retry);
}

TEST_CASE("P13: a job reaches the databases of its tenant alone") {
  const Shop shop{databases::sqlite};
  auto rehearsal = shop.rehearse("committed");
  const auto code_for = [&](const std::string& tenant) {
    rehearsal.surroundings.tenant = tenant;
    return rehearsal.execute(boost::json::value{{"database", "orders"}}).code;
  };

  CHECK(code_for("default").empty());
  CHECK(code_for("acme") == "no_such_database");
}
