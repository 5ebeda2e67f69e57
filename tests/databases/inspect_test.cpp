#include <catch2/catch.hpp>
#include <stepd/outbox.hpp>

#include "tests/databases/outbox_shop.hpp"
#include "tests/support/database_server.hpp"

using boost::json::value;
using databases::Inspected;
using stepd::testing::Outcome;

TEST_CASE("an inspection tells the server and the table and leaves nothing") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  const auto inspect = [&](const std::string& change) {
    if (!change.empty()) connection->run(change);
    return shop.rehearse("inspect").execute(value{{"database", "orders"}}).output_as<Inspected>();
  };

  const Inspected ready = inspect("");
  CHECK(ready.table == "ready");
  CHECK_FALSE(ready.problem);
  CHECK(ready.sql ==
        stepd::once_table(driver->dialect, "orders") + stepd::outbox_table(driver->dialect));
  CHECK(ready.server.starts_with(driver == &databases::sqlite     ? "SQLite 3."
                                 : driver == &databases::postgres ? "PostgreSQL 1"
                                 : stepd::support::on_mysql()     ? "MySQL 8."
                                                                  : "MariaDB 1"));
  CHECK(connection->run("SELECT state FROM stepd_once").rows.size() == 1);

  CHECK(inspect("UPDATE stepd_once SET call_number = 2").table == "other_version");
  const Inspected other = inspect("UPDATE stepd_once SET part = 'orders-copy', call_number = 1");
  CHECK(other.table == "other_name");
  CHECK(other.problem->find("says in its table stepd_once that it is orders-copy") !=
        std::string::npos);
  const Inspected missing = inspect("DROP TABLE stepd_once");
  CHECK(missing.table == "missing");
  CHECK(missing.problem->find("has no table stepd_once") != std::string::npos);
}

TEST_CASE("an inspection finds that a row could not be written") {
  const Shop shop{databases::postgres};
  const auto connection = shop.connect();
  connection->run("ALTER TABLE stepd_once ADD CONSTRAINT closed CHECK (state <> 'void')");

  const auto inspected =
      shop.rehearse("inspect").execute(value{{"database", "orders"}}).output_as<Inspected>();

  CHECK(inspected.table == "ready");
  CHECK(inspected.problem->find("closed") != std::string::npos);
}

TEST_CASE("an inspection of a database that cannot be reached tells what makes its table") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  auto elsewhere = shop.entry;
  (driver == &databases::sqlite ? elsewhere.file : elsewhere.url) += "/nowhere";
  shop.configure(elsewhere);

  const auto inspected =
      shop.rehearse("inspect").execute(value{{"database", "orders"}}).output_as<Inspected>();

  CHECK(inspected.server.empty());
  CHECK(inspected.table.empty());
  CHECK(inspected.sql ==
        stepd::once_table(driver->dialect, "orders") + stepd::outbox_table(driver->dialect));
  CHECK(inspected.problem->find("the database orders cannot be reached") == 0);
}

TEST_CASE("an inspection misses the table of an outbox that is configured") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const OutboxShop outbox{*driver};
  const auto inspect = [&] {
    return outbox.shop.rehearse("inspect").execute(OutboxShop::asked()).output_as<Inspected>();
  };

  const Inspected ready = inspect();
  outbox.write("DROP TABLE stepd_outbox");
  const Inspected missing = inspect();

  CHECK_FALSE(ready.problem);
  CHECK(ready.sql ==
        stepd::once_table(driver->dialect, "orders") + stepd::outbox_table(driver->dialect));
  CHECK(missing.problem->find("has no table stepd_outbox") != std::string::npos);
  CHECK(missing.sql == ready.sql);
}

TEST_CASE("an inspection of a database that is not configured ends at once and says so") {
  const Shop shop{databases::sqlite};

  const auto unknown = shop.rehearse("inspect").execute(value{{"database", "ordres"}});

  CHECK(unknown.outcome == Outcome::refused);
  CHECK(unknown.code == "no_such_database");
}
