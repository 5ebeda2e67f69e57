#include "host/core/call/secrets.hpp"

#include <boost/json.hpp>
#include <catch2/catch.hpp>
#include <fstream>

#include "tests/support/temporary_folder.hpp"

namespace stepd::plugin {
namespace {

boost::json::object object_of(const char* text) { return boost::json::parse(text).as_object(); }

TEST_CASE("a plugin gets the secrets that its configuration names") {
  const support::TemporaryFolder folder;
  const auto file = folder.path() / "mail.password";
  const auto configuration = object_of(
      R"({"servers":[{"user":"shop","password":{"$secret":"mail"}}],"other":{"$secret":1}})");
  const SecretPlaces places{{"mail", {.file = file, .variable = {}}}};

  std::ofstream(file) << "open sesame \r\n";
  CHECK(std::get<boost::json::object>(with_secrets(configuration, places)) ==
        object_of(
            R"({"servers":[{"user":"shop","password":"open sesame "}],"other":{"$secret":1}})"));

  std::ofstream(file) << "another one";
  CHECK(std::get<boost::json::object>(with_secrets(configuration, places))
            .at("servers")
            .as_array()[0]
            .at("password") == "another one");
}

TEST_CASE("a secret that cannot be had is named with its place") {
  const support::TemporaryFolder folder;
  const auto fact_of = [&](const SecretPlaces& places) {
    return std::get<MissingSecret>(with_secrets(object_of(R"({"a":{"$secret":"mq"}})"), places))
        .fact;
  };
  const auto empty = folder.path() / "empty";
  std::ofstream(empty) << "\n";

  CHECK(fact_of({}) == "needs the secret mq, and there is no [secret.mq]");
  CHECK_THAT(fact_of({{"mq", {.file = folder.path() / "gone", .variable = {}}}}),
             Catch::EndsWith("gone cannot be read: No such file or directory"));
  CHECK_THAT(fact_of({{"mq", {.file = folder.path(), .variable = {}}}}),
             Catch::Contains("cannot be read"));
  CHECK_THAT(fact_of({{"mq", {.file = empty, .variable = {}}}}), Catch::EndsWith("is empty"));
  CHECK_THAT(fact_of({{"mq", {.file = "/dev/zero", .variable = {}}}}),
             Catch::EndsWith("has more than 64 KiB"));
  CHECK(fact_of({{"mq", {.file = {}, .variable = "STEPD_TEST_NOT_SET"}}}) ==
        "needs the secret mq, and the variable STEPD_TEST_NOT_SET is not set where stepd was "
        "started");
}

}  // namespace
}  // namespace stepd::plugin
