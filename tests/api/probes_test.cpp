#include <atomic>
#include <catch2/catch.hpp>

#include "tests/api/served.hpp"

namespace stepd::http {
namespace {

TEST_CASE("X48: liveness fails only when the engine has not responded for a minute") {
  std::atomic<int> seconds = 59;
  HttpSettings settings;
  settings.api.unresponsive_for = [&seconds] { return std::chrono::seconds(seconds.load()); };
  const testing::Served served(settings);
  served.host.script([](auto& script) {
    script.health = {.storage_trouble = "no route", .ending = true, .store_away = true};
  });
  CHECK(served.get("/v1/health/live").status == 200);

  seconds = 60;

  const testing::Response stuck = served.get("/v1/health/live");
  CHECK(stuck.status == 503);
  CHECK(stuck.code() == "stuck");
}

TEST_CASE("X48: readiness names the kind of trouble and nothing more") {
  const testing::Served served;
  const auto [health, code] = GENERATE(table<runtime::HostHealth, std::string>(
      {{{.storage_trouble = "private", .ending = true}, "ending"},
       {{.storage_trouble = "private", .store_away = true}, "store_away"},
       {{.storage_trouble = "private", .store_damaged = true}, "storage"}}));
  served.host.script([given = health](auto& script) { script.health = given; });

  const testing::Response answer = served.get("/v1/health/ready");

  CHECK(answer.status == 503);
  CHECK(answer.code() == code);
  CHECK_THAT(answer.body, !Catch::Contains("private"));
}

}  // namespace
}  // namespace stepd::http
