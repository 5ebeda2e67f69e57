// What STEPD_PLUGIN makes of the function that describes a plugin, as the host meets it.
#include <boost/describe.hpp>
#include <catch2/catch.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <stdexcept>
#include <stepd/plugin.hpp>
#include <string>

namespace {

struct Settings {
  std::int32_t connections = 4;
};
BOOST_DESCRIBE_STRUCT(Settings, (), (connections))

struct Events {
  std::int32_t connections = 0;
  std::chrono::milliseconds budget{};
};
Events& events() {
  static Events seen;
  return seen;
}

void nothing(stepd::Context&) {}

void describe_configured(stepd::Plugin& plugin) {
  plugin.step<nothing>("test.nothing");
  plugin.on_init<Settings>([](const Settings& settings) {
    if (settings.connections == 0) throw std::runtime_error("connections is 0; allow one at least");
    events().connections = settings.connections;
  });
  plugin.on_quiesce([](std::chrono::milliseconds budget) { events().budget = budget; });
}
void describe_plain(stepd::Plugin& plugin) { plugin.step<nothing>("test.nothing"); }
void describe_badly(stepd::Plugin&) { throw std::runtime_error("no idea"); }

const stepd_plugin& configured() {
  return *stepd::detail::DefinedPlugin<&describe_configured>::abi("test.configured", "1");
}

struct Shops {
  std::map<std::string, std::int32_t> shops;
};
BOOST_DESCRIBE_STRUCT(Shops, (), (shops))

/// One step type for each shop, which returns its number.
void describe_shops(stepd::Plugin& plugin) {
  struct Number : stepd::Step<void, std::int32_t> {
    explicit Number(std::int32_t given) : number(given) {}
    std::int32_t execute(stepd::Context&, const stepd::Nothing&) const { return number; }
    std::int32_t number;
  };
  plugin.on_configuration<Shops>([](stepd::Plugin& configured, const Shops& given) {
    for (const auto& [name, number] : given.shops) {
      if (number == 0) throw stepd::Refused{"bad_shop", name + " has no number; give it one"};
      configured.step<Number>(name, number).output_schema({{"const", number}});
    }
  });
}
const stepd_plugin& shops() {
  return *stepd::detail::DefinedPlugin<&describe_shops>::abi("test.shops", "1");
}
const stepd_plugin* shops_with(const char* configuration) {
  const auto* offered =
      static_cast<const stepd_by_configuration*>(shops().extension(STEPD_BY_CONFIGURATION));
  return offered->describe(stepd::borrowed(configuration));
}

struct Started {
  stepd_status status = STEPD_OK;
  std::string refusal;
};
Started started(const char* configuration, const stepd_plugin& plugin = configured()) {
  Started answer;
  answer.status = plugin.init(
      nullptr, stepd::borrowed(configuration),
      [](void* refusal, stepd_str message) {
        *static_cast<std::string*>(refusal) = stepd::text_of(message);
      },
      &answer.refusal);
  return answer;
}

}  // namespace

TEST_CASE("a plugin is described once and stays where it is") {
  CHECK(&configured() == &configured());
  CHECK(configured().step_count == 1);
}

TEST_CASE("a plugin without hooks offers none to the host") {
  const auto* plugin = stepd::detail::DefinedPlugin<&describe_plain>::abi("test.plain", "1");

  REQUIRE(plugin);
  CHECK_FALSE(plugin->init);
  CHECK_FALSE(plugin->quiesce);
}

TEST_CASE("a plugin whose description throws describes nothing") {
  CHECK_FALSE(stepd::detail::DefinedPlugin<&describe_badly>::abi("test.bad", "1"));
}

TEST_CASE("init hands over the configuration and what it throws refuses the plugin in its words") {
  const auto good = started(R"({"connections":7})");
  const auto empty = started("");
  const auto misspelt = started(R"({"conections":7})");
  const auto thrown = started(R"({"connections":0})");

  CHECK(good.status == STEPD_OK);
  CHECK(empty.status == STEPD_OK);
  CHECK(events().connections == 4);
  CHECK(misspelt.status < 0);
  CHECK(misspelt.refusal == "/conections: is unknown; expected are connections");
  CHECK(thrown.status < 0);
  CHECK(thrown.refusal == "connections is 0; allow one at least");
}

TEST_CASE("quiesce is told its budget") {
  CHECK(configured().quiesce(2500) == STEPD_OK);

  CHECK(events().budget == std::chrono::milliseconds(2500));
}

TEST_CASE("a plugin is described by its configuration as often as it is asked") {
  const auto* two = shops_with(R"({"shops": {"shop.one": 1, "shop.two": 2}})");
  const auto* one = shops_with(R"({"shops": {"shop.three": 3}})");

  CHECK(shops().step_count == 0);
  CHECK_FALSE(shops().extension("stepd.something/1"));
  REQUIRE(two);
  REQUIRE(one);
  CHECK(two->step_count == 2);
  CHECK(one->step_count == 1);
  CHECK(stepd::text_of(one->id) == "test.shops");
  CHECK(stepd::text_of(one->steps[0]->type) == "shop.three");
  CHECK(stepd::text_of(one->steps[0]->output_schema) == R"({"const":3})");
  CHECK(started(R"({"shops": {"shop.three": 3}})", *one).status == STEPD_OK);
}

TEST_CASE("what is wrong with a configuration that describes a plugin is told by its init") {
  const auto refusal = [](const char* configuration) {
    CHECK_FALSE(shops_with(configuration));
    return started(configuration, shops()).refusal;
  };

  CHECK(refusal(R"({"shops": {"shop.one": "1"}})") == "/shops/shop.one: must be a whole number");
  CHECK(refusal(R"({"shops": {"shop.one": 0}})") == "shop.one has no number; give it one");
}
