#include <catch2/catch.hpp>

#include "tests/databases/shop.hpp"

using boost::json::value;
using databases::Tidied;

TEST_CASE("P12: tidying removes old rows and neither the name nor what is younger") {
  const auto* driver = GENERATE(from_range(every_database()));
  CAPTURE(driver->plugin);
  const Shop shop{*driver};
  const auto connection = shop.connect();
  const auto write = [&](const std::string& key, std::int64_t at) {
    const stepd::OnceRow row{.execute_key = key, .state = "void", .job = "job", .at_unix_ms = at};
    connection->run(stepd::once_insert(row, "orders"));
  };
  connection->begin();
  for (const std::int64_t at : {1'000, 1'999, 2'000})
    write(std::to_string(at) + "/transaction/execute", at);
  connection->commit();

  const auto tidy = [&] {
    return shop.rehearse("tidy")
        .execute(value{{"database", "orders"}, {"before_unix_ms", 2'000}})
        .output_as<Tidied>()
        .removed;
  };

  CHECK(tidy() == 2);
  CHECK(tidy() == 0);
  const auto left = connection->run("SELECT execute_key FROM stepd_once ORDER BY execute_key").rows;
  REQUIRE(left.size() == 2);
  CHECK(left[1].at("execute_key") == "database");
  CHECK(left[0].at("execute_key") == "2000/transaction/execute");
}

TEST_CASE("P12: rows of the last 90 days stay whatever is asked for") {
  const Shop shop{databases::sqlite};
  auto tidy = shop.rehearse("tidy");
  constexpr std::int64_t now = 1'700'000'000'000;  // of a rehearsal
  for (const std::int64_t days : {89, 91}) {
    shop.connect()->run(
        stepd::once_insert({.execute_key = std::to_string(days) + "/transaction/execute",
                            .state = "void",
                            .at_unix_ms = now - days * 86'400'000},
                           "orders"));
  }

  const auto ending = tidy.execute(value{{"database", "orders"}, {"before_unix_ms", now}});

  CHECK(ending.output_as<Tidied>().removed == 1);
}
