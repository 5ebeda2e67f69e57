#include "host/features/connectors/broker_config.hpp"

#include <catch2/catch.hpp>

#include "host/daemon/config.hpp"
#include "host/features/connectors/database_config.hpp"
#include "tests/support/temporary_folder.hpp"

namespace stepd::daemon {
namespace {

LoadedConfig load(const support::TemporaryFolder& folder, const std::string& text) {
  const auto file = folder.path() / "stepd.toml";
  std::ofstream{file} << text;
  return load_config({.config_file = file, .state_dir = folder.path() / "state"}, {});
}

TEST_CASE("brokers are taken and told again and their plugins hear of them") {
  const support::TemporaryFolder folder;
  const std::string text =
      "[broker.events]\ndriver = \"mqtt\"\nurl = \"mqtt://mq\"\npassword_file = \"mq.password\"\n"
      "tenants = [\"acme\"]\n[broker.events.receive]\n\"rooms/+/warm\" = \"home.warm\"\n"
      "[broker.jobs]\ndriver = \"mqtt\"\nurl = \"mqtt://other\"\nclient = \"second\"\n";

  const auto loaded = load(folder, text);
  const auto again = load(folder, to_toml(loaded.config));

  CHECK(loaded.problems == std::vector<ConfigProblem>{});
  REQUIRE(loaded.config.brokers.size() == 2);
  const BrokerConfig& events = loaded.config.brokers[0];
  CHECK(events.password_file == (folder.path() / "mq.password").string());
  CHECK(events.receive == std::map<std::string, std::string>{{"rooms/+/warm", "home.warm"}});
  CHECK(to_toml(again.config) == to_toml(loaded.config));
  CHECK(plugin_tables(loaded.config).at("mqtt").at("brokers").at(1) ==
        boost::json::value{{"name", "jobs"},
                           {"url", "mqtt://other"},
                           {"client", "second"},
                           {"tenants", boost::json::array{"default"}},
                           {"receive", boost::json::object{}}});
}

TEST_CASE("a broker that cannot be used is named with the remedy") {
  const support::TemporaryFolder folder;
  const std::string text =
      "[broker.events]\nurl = \"mqtt://mq\"\npassword_env = \"MQ\"\ntenants = []\n"
      "[broker.events.receive]\norders = \"Orders\"\n";

  const auto problems = load(folder, text).problems;

  const auto is_told = [&](std::string_view part) {
    return std::ranges::any_of(problems, [&](const ConfigProblem& problem) {
      return to_text(problem).find(part) != std::string::npos;
    });
  };
  CHECK(problems.size() == 4);
  CHECK(is_told("broker.events.driver: is missing"));
  CHECK(is_told("broker.events.tenants: must name at least one"));
  CHECK(is_told("broker.events.receive.orders: must name a type of messages"));
  CHECK(is_told("no plugin sees the variable MQ"));
}

}  // namespace
}  // namespace stepd::daemon
