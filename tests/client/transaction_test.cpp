#include <array>
#include <atomic>
#include <catch2/catch.hpp>
#include <functional>
#include <stepd/client/client.hpp>
#include <stepd/client/sqlite.hpp>

#include "tests/client/shop.hpp"

using namespace std::chrono_literals;
using stepd::client::Client;
using stepd::client::Database;
using stepd::client::DatabaseFailed;
using stepd::client::Job;
using stepd::client::PreparedJob;
using stepd::client::RowTaken;

namespace {

const std::string insert_cup = "INSERT INTO orders VALUES ('cup')";

Job mails() { return Job("order-mails").key("cart-1").step("mail", "shop.send_mail"); }

stepd::client::Settings within(std::chrono::milliseconds timeout) {
  stepd::client::Settings settings;
  settings.timeout = timeout;
  return settings;
}

/// A database with a COMMIT of the test's own.
class Ending final : public Database {
 public:
  Ending(const Database& database, std::function<bool()> commit)
      : database_(database), commit_(std::move(commit)) {}

  [[nodiscard]] const std::string& name() const override { return database_.name(); }
  [[nodiscard]] bool in_transaction() const override { return database_.in_transaction(); }
  void begin() const override { database_.begin(); }
  std::int64_t run(const std::string& sql) const override { return database_.run(sql); }
  [[nodiscard]] bool commit() const override { return commit_(); }
  void roll_back() const noexcept override { database_.roll_back(); }

 private:
  const Database& database_;
  const std::function<bool()> commit_;
};

/// Another library's database, whose `insert` knows only the state `done`.
class OwnInsert final : public Database {
 public:
  OwnInsert(const Database& database, bool runs_sql) : database_(database), runs_sql_(runs_sql) {}

  [[nodiscard]] const std::string& name() const override { return database_.name(); }
  [[nodiscard]] bool in_transaction() const override { return database_.in_transaction(); }
  void begin() const override { database_.begin(); }
  std::int64_t run(const std::string& sql) const override {
    if (!runs_sql_) throw std::logic_error("this database has no SQL");
    return database_.run(sql);
  }
  std::int64_t insert(const stepd::OnceRow& row) const override {
    return database_.insert({row.execute_key, "", "done", "", row.job, 0, row.at_unix_ms});
  }
  std::int64_t set_output(const std::string& key, const std::string& json) const override {
    return database_.set_output(key, json);
  }
  [[nodiscard]] bool commit() const override { return database_.commit(); }
  void roll_back() const noexcept override { database_.roll_back(); }

 private:
  const Database& database_;
  const bool runs_sql_;
};

/// The answer to COMMIT is lost on the way.
Ending losing_the_answer(const Database& database) {
  return {database, [&database] {
            CHECK(database.commit());
            return false;
          }};
}

std::string rows_with_output(std::string_view json) {
  return "SELECT * FROM stepd_once WHERE output = '" + stepd::detail::base64_of(json) + "'";
}

}  // namespace

TEST_CASE("an order and its job are made together") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();

  const auto first = client.transaction(database, mails(), [&] {
    database.run(insert_cup);
    return boost::json::object{{"order", 7}};
  });
  const auto second = client.transaction(database, mails(), [&] { database.run(insert_cup); });

  CHECK(first.confirmed);
  CHECK_FALSE(first.repeated);
  CHECK(second.repeated);
  CHECK(second.job == first.job);
  CHECK(shop.orders() == 1);
  REQUIRE(shop.jobs().size() == 1);
  CHECK(shop.jobs().front().state == "queued");
  CHECK(shop.jobs().front().output == boost::json::value{{"order", 7}});
  CHECK(database.run("SELECT 1 FROM stepd_once WHERE state = 'done' AND output = "
                     "'eyJvcmRlciI6N30='") == 1);
}

TEST_CASE("a body that throws leaves neither order nor job") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();
  const auto sold_out = [&] {
    database.run(insert_cup);
    throw std::out_of_range("sold out");
  };

  CHECK_THROWS_AS(client.transaction(database, mails(), sold_out), std::out_of_range);
  CHECK_FALSE(database.in_transaction());
  CHECK(shop.orders() == 0);
  CHECK(shop.jobs().front().state == "discarded");

  CHECK(client.transaction(database, mails(), [&] { database.run(insert_cup); }).confirmed);
  CHECK(shop.orders() == 1);
  CHECK(shop.jobs().back().state == "queued");
}

TEST_CASE("of several that place one order at once one does") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  std::atomic<int> placed = 0;
  std::atomic<int> found = 0;
  {
    std::vector<std::jthread> applications;
    for (int number = 0; number < 3; ++number) {
      applications.emplace_back([&] {
        const auto connection = shop.connect();
        const Database& database = connection->database();
        const auto end = client.transaction(database, mails(), [&] { database.run(insert_cup); });
        ++(end.repeated ? found : placed);
      });
    }
  }
  CHECK(placed == 1);
  CHECK(found == 2);
  CHECK(shop.orders() == 1);
  CHECK(shop.jobs().size() == 1);
}

TEST_CASE("a transaction that comes too late is prepared anew before its body runs") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  int calls = 0;
  shop.check_next_at_once();

  const auto end = client.transaction(connection->database(), mails(), [&] { ++calls; });

  CHECK(calls == 1);
  CHECK_FALSE(end.repeated);
  REQUIRE(shop.jobs().size() == 2);
  CHECK(shop.jobs().front().state == "discarded");
  CHECK(shop.jobs().back().id == end.job);
}

TEST_CASE("P11: a job that is discarded while it is found by its key counts as no earlier run") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const PreparedJob left = client.prepare("orders", mails());  // its application has died
  shop.check_next_at_once();

  const auto end = client.transaction(connection->database(), mails(),
                                      [&] { connection->database().run(insert_cup); });

  CHECK_FALSE(end.repeated);
  CHECK(end.job != left.id());
  CHECK(shop.orders() == 1);
}

TEST_CASE("a body that ends the transaction is found out") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();
  CHECK_THROWS_AS(client.transaction(database, mails(), [&] { database.roll_back(); }),
                  DatabaseFailed);
  CHECK(shop.jobs().back().state == "discarded");

  const auto begins_anew = [&] {
    database.roll_back();
    database.begin();
    database.run(insert_cup);
  };
  CHECK_THROWS_WITH(client.transaction(database, mails(), begins_anew),
                    Catch::Contains("does not hold the job's row"));
  CHECK(shop.orders() == 0);

  const auto commits = [&] {
    database.run(insert_cup);
    CHECK(database.commit());
  };
  CHECK_THROWS_AS(client.transaction(database, mails(), commits), DatabaseFailed);
  CHECK(shop.jobs().back().state == "queued");  // its order is there

  database.begin();
  CHECK_THROWS_AS(client.transaction(database, mails(), [] {}), DatabaseFailed);
  CHECK(database.in_transaction());
}

TEST_CASE("P17: a body that commits and throws starts no job on a class with its own insert") {
  Shop shop(Kind::sqlite);
  Client client(shop.address());
  const auto connection = shop.connect();
  const OwnInsert database(connection->database(), true);
  const auto commits_and_throws = [&] {
    CHECK(database.commit());
    throw std::out_of_range("sold out");
  };

  CHECK_THROWS_AS(client.transaction(database, mails(), commits_and_throws), std::out_of_range);

  CHECK(database.run("SELECT 1 FROM stepd_once WHERE state = 'void'") == 1);
  CHECK(shop.jobs().back().state == "discarded");
}

TEST_CASE("a class with its own insert commits its row with or without SQL") {
  Shop shop(Kind::sqlite);
  Client client(shop.address());
  const auto connection = shop.connect();
  const OwnInsert database(connection->database(), GENERATE(true, false));

  CHECK(client.transaction(database, mails(), [] { return 7; }).confirmed);

  CHECK(connection->database().run(
            "SELECT 1 FROM stepd_once WHERE state = 'done' AND output = 'Nw=='") == 1);
}

TEST_CASE("a lost answer to COMMIT is asked for and never guessed") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();
  const auto order = [&] { database.run(insert_cup); };

  const Ending never_there(database, [] { return false; });
  CHECK_THROWS_AS(client.transaction(never_there, mails(), order), DatabaseFailed);
  CHECK(shop.orders() == 0);
  CHECK(client.transaction(losing_the_answer(database), mails(), order).confirmed);
  CHECK(shop.orders() == 1);
}

TEST_CASE("a connection that ends at the COMMIT has committed nothing") {
  Shop shop(GENERATE(Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();
  const Ending cut(database, [&] {
    connection->cut();
    return database.commit();
  });

  CHECK_THROWS_WITH(client.transaction(cut, mails(), [&] { database.run(insert_cup); }),
                    Catch::Contains("nothing is committed"));

  CHECK(shop.orders() == 0);
  CHECK(shop.jobs().back().state == "discarded");
}

TEST_CASE("a connection that ends while a body is rolled back is in no transaction any more") {
  Shop shop(GENERATE(Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();
  const auto sold_out = [&] {
    connection->deafen();
    throw std::runtime_error("sold out");
  };

  CHECK_THROWS_WITH(client.transaction(database, mails(), sold_out), "sold out");

  CHECK_FALSE(database.in_transaction());
  CHECK_THROWS_WITH(client.transaction(database, mails(), [] {}),
                    Catch::Contains("SQL: ") || Catch::Contains("MariaDB: "));
}

TEST_CASE("whether a transaction is committed can remain unknown") {
  Shop shop(Kind::sqlite);
  Client client(shop.address(), within(50ms));
  const auto connection = shop.connect();
  const Ending database = losing_the_answer(connection->database());
  try {
    client.transaction(database, mails(), [&] { shop.stop_stepd(); });
    FAIL("nobody can know");
  } catch (const stepd::client::CommitUnknown& unknown) {
    CHECK(unknown.job() == shop.jobs().back().id);
  }
}

TEST_CASE("an application's own transaction takes the row by its raw handle") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();

  PreparedJob start = client.prepare("orders", mails());
  REQUIRE_FALSE(start.committed());
  CHECK_FALSE(start.submit());  // there is no row yet
  CHECK_THROWS_WITH(connection->write_row(start, nullptr), Catch::Contains("no open transaction"));

  start = client.prepare("orders", mails());
  database.begin();
  database.run(insert_cup);
  connection->write_row(start, {{"order", 7}});
  REQUIRE(database.commit());
  CHECK(start.submit());

  CHECK(client.prepare("orders", mails()).committed());
  CHECK(database.run(rows_with_output(R"({"order":7})")) == 1);
  CHECK(shop.orders() == 1);
}

TEST_CASE("unrelated SERIALIZABLE transactions write their rows and outputs and all commit") {
  Shop shop(Kind::postgres);
  Client client(shop.address());
  const std::array connections{shop.connect(), shop.connect(), shop.connect()};

  int number = 0;
  for (const auto& connection : connections) {
    const Database& database = connection->database();
    PreparedJob start = client.prepare("orders", mails().key(std::to_string(++number)));
    database.run("BEGIN ISOLATION LEVEL SERIALIZABLE");
    start.write_row(database);
    start.write_output(database, {{"order", number}});
  }

  for (const std::size_t last_first : {2U, 1U, 0U}) {
    CHECK(connections.at(last_first)->database().commit());
  }
}

TEST_CASE("a connection of SQLite whose commits a power cut may take back begins nothing") {
  const auto [journal, syncs, is_durable] =
      GENERATE(table<std::string, std::string, bool>({{"WAL", "OFF", false},
                                                      {"WAL", "NORMAL", false},
                                                      {"WAL", "FULL", true},
                                                      {"DELETE", "OFF", false},
                                                      {"DELETE", "NORMAL", true}}));
  CAPTURE(journal, syncs);
  const stepd::support::TemporaryFolder folder;
  sqlite3* file = nullptr;
  REQUIRE(sqlite3_open((folder.path() / "orders.db").c_str(), &file) == SQLITE_OK);
  const std::unique_ptr<sqlite3, int (*)(sqlite3*)> closes(file, sqlite3_close);
  const stepd::client::Sqlite orders(file, "orders");
  orders.run("PRAGMA journal_mode = " + journal);
  orders.run("PRAGMA synchronous = " + syncs);

  if (is_durable) {
    orders.begin();
  } else {
    CHECK_THROWS_WITH(orders.begin(), Catch::Contains("PRAGMA synchronous = FULL"));
  }

  CHECK(orders.in_transaction() == is_durable);
}

TEST_CASE("any other library runs the row's text by a function") {
  Shop shop(Kind::sqlite);
  Client client(shop.address());
  const auto connection = shop.connect();
  PreparedJob start = client.prepare("orders", mails());
  connection->database().begin();
  const auto run = [&](const std::string& sql) {
    return static_cast<int>(connection->database().run(sql));
  };

  start.write_row(run);
  start.write_output(run, {{"order", 8}});

  REQUIRE(connection->database().commit());
  shop.check_all();  // the application dies here, say
  CHECK(shop.jobs().front().state == "queued");
  CHECK(start.submit());
  CHECK(run(rows_with_output(R"({"order":8})")) == 1);
}

TEST_CASE("no row goes into a database of another name") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();
  database.run("UPDATE stepd_once SET part = 'copy' WHERE execute_key = 'database'");
  PreparedJob start = client.prepare("orders", mails());

  database.begin();
  CHECK_THROWS_WITH(connection->write_row(start, nullptr),
                    Catch::Contains("does not say that it is \"orders\""));
  REQUIRE(database.commit());

  CHECK(database.run("SELECT 1 FROM stepd_once") == 1);
}

TEST_CASE("a database without the table says how to get one") {
  Shop shop(GENERATE(Kind::sqlite, Kind::postgres, Kind::mariadb));
  Client client(shop.address());
  const auto connection = shop.connect();
  const Database& database = connection->database();
  PreparedJob start = client.prepare("orders", mails());
  shop.stop_stepd();  // it would look for the table, too
  database.run("DROP TABLE stepd_once");

  database.begin();
  CHECK_THROWS_WITH(connection->write_row(start, nullptr),
                    Catch::Contains("stepctl database table orders"));
}

TEST_CASE("a row that does not go in throws and has the job checked") {
  Shop shop(Kind::sqlite);
  Client client(shop.address());
  const auto connection = shop.connect();
  PreparedJob start = client.prepare("orders", mails());

  CHECK_THROWS_WITH(start.write_row([](const std::string&) { return 0; }),
                    Catch::Contains("does not say that it is \"orders\""));
  CHECK(shop.jobs().back().state == "discarded");

  start = client.prepare("orders", mails());
  const boost::json::value large(boost::json::string(65536, 'x'));
  connection->database().begin();
  CHECK_THROWS_AS(connection->write_row(start, large), stepd::client::Refused);
  connection->database().roll_back();

  start = client.prepare("orders", mails());
  shop.check_all();
  connection->database().begin();
  CHECK_THROWS_AS(connection->write_row(start, nullptr), RowTaken);
  connection->database().roll_back();
}

TEST_CASE("an order stands though stepd has gone") {
  Shop shop(Kind::sqlite);
  Client client(shop.address(), within(50ms));
  const auto connection = shop.connect();
  const auto end = client.transaction(connection->database(), mails(), [&] {
    connection->database().run(insert_cup);
    shop.stop_stepd();
  });
  CHECK_FALSE(end.confirmed);
  CHECK(shop.orders() == 1);
  shop.check_all();
  CHECK(shop.jobs().front().state == "queued");
}

TEST_CASE("no row is written for a job that was prepared more than a day ago") {
  PlayedStepd stepd([](const Heard&) {
    return Said{200, R"({"id":"0193a5f0-0000-7000-8000-000000000000","existing":true,
                         "state":"prepared","execute_key":"K","json_depth_max":64})"};
  });
  Client client(stepd.address());
  PreparedJob start = client.prepare("orders", mails());
  const auto never = [](const std::string&) -> int { throw std::logic_error("a row was written"); };
  CHECK_THROWS_AS(start.write_row(never), stepd::client::WrongState);
  CHECK(stepd.heard().back().path == "/v1/jobs/0193a5f0-0000-7000-8000-000000000000:check");
}
