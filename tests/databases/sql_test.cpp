#include <catch2/catch.hpp>

#include "tests/databases/shop.hpp"
#include "tests/support/database_server.hpp"

using boost::json::array;
using boost::json::value;
using stepd::testing::Ending;
using stepd::testing::Outcome;
using stepd::testing::Rehearsal;

namespace {

/// A shop whose jobs may run SQL.
class OpenShop {
 public:
  explicit OpenShop(const databases::Driver& driver) : shop{driver} {
    shop.entry.sql_steps = true;
    shop.configure(shop.entry);
    shop.connect()->run("INSERT INTO orders VALUES (1, 'cup')");
  }

  /// The parameter of this number, as the database writes it.
  [[nodiscard]] std::string mark(int number) const {
    return &shop.driver == &databases::postgres ? "$" + std::to_string(number) : "?";
  }
  /// Takes the order 2 down; undone, it is removed.
  [[nodiscard]] value order() const {
    return {{"database", "orders"},
            {"statements",
             array{{{"sql", "INSERT INTO orders VALUES (" + mark(1) + ", " + mark(2) + ")"},
                    {"params", array{2, "pot"}}},
                   {{"sql", "SELECT id, article FROM orders ORDER BY id"}}}},
            {"undo",
             array{{{"sql", "DELETE FROM orders WHERE id = " + mark(1)}, {"params", array{2}}}}}};
  }
  [[nodiscard]] Ending run(const std::string& sql, const array& params = {}) const {
    auto rehearsal = shop.rehearse("sql", "step-" + std::to_string(++steps_));
    return rehearsal.execute(
        value{{"database", "orders"}, {"statements", array{{{"sql", sql}, {"params", params}}}}});
  }
  /// Everything but the database's name.
  [[nodiscard]] std::size_t rows() const {
    return shop.connect()->run("SELECT state FROM stepd_once WHERE state <> 'name'").rows.size();
  }

  Shop shop;

 private:
  mutable int steps_ = 0;  // each statement is a step of its own
};

constexpr const char* both =
    R"({"results":[{"changed":1,"rows":[]},)"
    R"({"changed":0,"rows":[{"id":1,"article":"cup"},{"id":2,"article":"pot"}]}]})";

}  // namespace

TEST_CASE("SQL runs once however often the step is called") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  auto rehearsal = open.shop.rehearse("sql");

  const Ending first = rehearsal.execute(open.order());
  const Ending again = rehearsal.execute(open.order());

  CHECK(first.output == both);
  CHECK(again.output == both);
  CHECK(open.shop.orders() == 2);
}

TEST_CASE("SQL and its undo survive a crash at every host call") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  auto rehearsal = open.shop.rehearse("sql");
  rehearsal.before_each_run([&] {
    const auto connection = open.shop.connect();
    connection->run("DELETE FROM stepd_once WHERE state <> 'name'");
    connection->run("DELETE FROM orders WHERE id > 1");
  });

  rehearsal.survives_every_crash(open.order(), [&] { CHECK(open.shop.orders() == 2); });
  rehearsal.undo_survives_every_crash(open.order(), [&] { CHECK(open.shop.orders() == 1); });
}

TEST_CASE("an undo that comes first keeps the SQL from running") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  auto rehearsal = open.shop.rehearse("sql");

  const Ending undone = rehearsal.compensate(open.order());
  const Ending late = rehearsal.execute(open.order());

  CHECK(undone.outcome == Outcome::succeeded);
  CHECK(late.outcome == Outcome::refused);
  CHECK(late.code == "compensated_before");
  CHECK(open.shop.orders() == 1);
}

TEST_CASE("SQL is undone once and never done again") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  auto rehearsal = open.shop.rehearse("sql");
  REQUIRE(rehearsal.execute(open.order()).outcome == Outcome::succeeded);

  const Ending undone = rehearsal.compensate(open.order());
  open.shop.connect()->run("INSERT INTO orders VALUES (2, 'somebody else''s')");
  const Ending again = rehearsal.compensate(open.order());
  const Ending late = rehearsal.execute(open.order());

  CHECK(undone.outcome == Outcome::succeeded);
  CHECK(again.outcome == Outcome::succeeded);
  CHECK(late.code == "compensated_before");
  CHECK(open.shop.orders() == 2);
}

TEST_CASE("SQL without an undo stays done") {
  const OpenShop open{databases::sqlite};
  auto rehearsal = open.shop.rehearse("sql");
  value work = open.order();
  work.as_object().erase("undo");
  REQUIRE(rehearsal.execute(work).outcome == Outcome::succeeded);

  CHECK(rehearsal.compensate(work).outcome == Outcome::succeeded);
  CHECK(open.shop.orders() == 2);
}

TEST_CASE("SQL that can never work is refused and leaves nothing") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  const std::string insert = "INSERT INTO orders VALUES (" + open.mark(1) + ", 'pot')";
  const auto code_of = [&](const std::string& sql, const array& params = {}) {
    CAPTURE(sql);
    const Ending ending = open.run(sql, params);
    CAPTURE(ending.sentence());
    CHECK(ending.outcome == Outcome::refused);
    return ending.code;
  };

  CHECK(code_of("SELEKT 1") == "statement_refused");
  CHECK(code_of("") == "statement_refused");
  CHECK(code_of("SELECT 1; SELECT 2") == "statement_refused");
  CHECK(code_of("SELECT * FROM nowhere") == "statement_refused");
  CHECK(code_of(insert, {1}) == "statement_refused");
  CHECK(code_of(insert) == "statement_refused");
  CHECK(code_of(insert, {2, 3}) == "statement_refused");
  CHECK(code_of("  /* so */ -- and so\n commit") == "ends_transaction");
  CHECK(code_of("Rollback") == "ends_transaction");
  CHECK(code_of("BEGIN") == "ends_transaction");
  CHECK(open.shop.orders() == 1);
  CHECK(open.rows() == 0);
}

TEST_CASE("statements are all done or none") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  auto rehearsal = open.shop.rehearse("sql");

  const Ending ending = rehearsal.execute(
      value{{"database", "orders"},
            {"statements", array{{{"sql", "INSERT INTO orders VALUES (2, 'pot')"}},
                                 {{"sql", "INSERT INTO orders VALUES (1, 'pot')"}}}}});

  CHECK(ending.outcome == Outcome::refused);
  CHECK(ending.message.starts_with("/statements/1: "));
  CHECK(open.shop.orders() == 1);
}

TEST_CASE("a statement that ends the transaction in disguise is told to have failed") {
  const OpenShop postgres{databases::postgres};
  const OpenShop mariadb{databases::mariadb};

  const Ending prepared = postgres.run("PREPARE TRANSACTION 'x'");
  const Ending hidden = mariadb.run("/*! COMMIT */");

  CHECK(prepared.outcome != Outcome::succeeded);
  CHECK(hidden.outcome == Outcome::failed);
  CHECK(hidden.code == "transaction_ended");
}

TEST_CASE("in MariaDB a statement that commits by itself is refused before anything runs") {
  const OpenShop open{databases::mariadb};

  const Ending ending = open.run("CREATE TABLE extra (id INTEGER)");

  CHECK(ending.code == "ends_transaction");
  CHECK(open.rows() == 0);
}

TEST_CASE("SQL that is locked out is tried again") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  const auto other = open.shop.connect();
  other->begin();
  other->run("UPDATE orders SET article = 'can' WHERE id = 1");

  const Ending locked = open.run("UPDATE orders SET article = 'pot' WHERE id = 1");
  other->commit();
  const Ending after = open.run("UPDATE orders SET article = 'pot' WHERE id = 1");

  CHECK(locked.outcome == Outcome::retry);
  CHECK(locked.code == "database_locked");
  CHECK(after.outcome == Outcome::succeeded);
}

TEST_CASE("values come and go as they are") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  const bool is_postgres = driver == &databases::postgres;
  const auto typed = [&](int number, const std::string& type) {
    // MariaDB receives a fraction as a DECIMAL, which it would return as text.
    if (driver == &databases::mariadb && type == "float8") return std::string{"CAST(? AS DOUBLE)"};
    return open.mark(number) + (is_postgres ? "::" + type : "");
  };

  const Ending ending =
      open.run("SELECT " + typed(1, "bigint") + " AS whole, " + typed(2, "float8") + " AS part, " +
                   typed(3, "text") + " AS words, " + typed(4, "text") + " AS absent, " +
                   typed(5, "text") + " AS empty",
               {9'007'199'254'740'993, 0.1, "Bär \"O'Neil\" \\ \n", nullptr, ""});

  CHECK(ending.output == R"({"results":[{"changed":0,"rows":[{"whole":9007199254740993,"part":0.1,)"
                         R"("words":"Bär \"O'Neil\" \\ \n","absent":null,"empty":""}]}]})");
}

TEST_CASE("an answer that no step could return is refused") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OpenShop open{*driver};
  const std::string count =
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000) ";
  const bool is_mariadb = driver == &databases::mariadb;
  const std::string depth =
      stepd::support::on_mysql() ? "cte_max_recursion_depth" : "max_recursive_iterations";
  if (is_mariadb) open.shop.connect()->run("SET GLOBAL " + depth + " = 1000000");
  const std::string bytes =
      driver == &databases::sqlite ? "hex(zeroblob(1000000))" : "repeat('x', 2000000)";

  const Ending rows = open.run(count + "SELECT i FROM n");
  const Ending large = open.run("SELECT " + bytes + " AS x");
  const Ending binary = open.run(driver == &databases::postgres ? "SELECT decode('ff', 'hex') AS x"
                                                                : "SELECT x'ff' AS x");

  CHECK(rows.code == "statement_refused");
  CHECK(rows.message.find("more than 1000 rows") != std::string::npos);
  CHECK(large.code == "statement_refused");
  // PostgreSQL writes bytes as text.
  CHECK(binary.code == (driver == &databases::postgres ? "" : "output_refused"));
  CHECK(open.run("SELECT 1 AS x").outcome == Outcome::succeeded);
}

TEST_CASE("what a job sets for its connection nobody finds after it") {
  const OpenShop postgres{databases::postgres};
  const OpenShop mariadb{databases::mariadb};

  REQUIRE(postgres.run("SET default_transaction_read_only = on").outcome == Outcome::succeeded);
  REQUIRE(mariadb.run("SET SESSION sql_mode = 'ANSI_QUOTES'").outcome == Outcome::succeeded);

  CHECK(postgres.shop.check_back().output == R"({"committed":false,"output":null})");
  auto rehearsal = mariadb.shop.rehearse("sql", "second");
  const Ending mode = rehearsal.execute(
      value{{"database", "orders"}, {"statements", array{{{"sql", "SELECT \"x\" AS x"}}}}});
  CHECK(mode.outcome == Outcome::succeeded);
}

TEST_CASE("SQL of a job reaches no other file") {
  const OpenShop open{databases::sqlite};
  const std::string other = (open.shop.folder.path() / "other.db").string();

  CHECK(open.run("ATTACH DATABASE '" + other + "' AS other").outcome == Outcome::refused);
  CHECK_FALSE(std::filesystem::exists(other));
}

TEST_CASE("jobs run SQL only where the operator lets them") {
  const Shop shop{databases::sqlite};
  auto rehearsal = shop.rehearse("sql");

  const Ending ending = rehearsal.execute(
      value{{"database", "orders"}, {"statements", array{{{"sql", "DELETE FROM orders"}}}}});

  CHECK(ending.outcome == Outcome::refused);
  CHECK(ending.code == "sql_steps_off");
}
