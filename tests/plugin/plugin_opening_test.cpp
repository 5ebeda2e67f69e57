#include <catch2/catch.hpp>

#include "host/executors/plugin_loader/module_library.hpp"
#include "tests/plugin/small_plugins.hpp"
#include "tests/support/watched.hpp"

using namespace stepd;
using namespace stepd::plugin;
using Catch::Contains;

namespace {

/// Runs nothing: it is there to be opened.
class IdleModule final : public ContainedModule {
 public:
  std::optional<std::string> start() override { return std::nullopt; }
  engine::Outcome run(const engine::CallRequest&, CallPorts&, std::stop_token) override {
    return {};
  }
  std::unique_ptr<CallsAhead> send_ahead(std::span<const engine::CallRequest* const>,
                                         engine::TimePoint) override {
    return nullptr;
  }
  void retire() override {}
  void recall() override {}
  std::optional<std::string> quiesce(std::chrono::milliseconds) override { return std::nullopt; }
};

/// Opens nothing until it has been asked for as many as it expects.
class PatientContainment final : public Containment {
 public:
  explicit PatientContainment(int expected) : expected_(expected) {}

  std::variant<ContainedPlugin, BadDescription> open(const std::filesystem::path& module,
                                                     const std::string&, const boost::json::object&,
                                                     const SecretPlaces&) override {
    asked_.change([](int& modules) { ++modules; });
    if (!asked_.wait_until([this](int modules) { return modules == expected_; })) {
      return BadDescription{"is opened before others are asked for"};
    }
    auto opened = open_module(module, "{}");
    if (auto* bad = std::get_if<BadDescription>(&opened)) return std::move(*bad);
    return ContainedPlugin{.description = std::get<ModuleLibrary>(std::move(opened)).description,
                           .module = std::make_shared<IdleModule>()};
  }

 private:
  const int expected_;
  tests::Watched<int> asked_;
};

}  // namespace

TEST_CASE("plugins are opened together and taken in the order of their files") {
  const auto [first, second] = GENERATE(std::pair("good", "same_type"),  //
                                        std::pair("same_type", "good"));
  PatientContainment containment(2);
  PluginsAtHand at_hand;
  at_hand.settings.containment = &containment;
  PluginRegistry registry(at_hand.settings);

  const auto loading = registry.load({at_hand.put(first), at_hand.put(second)});

  REQUIRE(loading.lines.size() == 2);
  CHECK(loading.lines[0].refused.empty());
  CHECK(loading.lines[0].id == "test." + std::string(first));
  CHECK_THAT(loading.lines[1].refused,
             Contains("offers the step type good.echo, which test." + std::string(first)));
}

TEST_CASE("what is wrong with one of many plugins is told of that one") {
  PatientContainment containment(3);
  PluginsAtHand at_hand;
  at_hand.settings.containment = &containment;
  PluginRegistry registry(at_hand.settings);

  const auto loading =
      registry.load({at_hand.put("good"), at_hand.put("null_entry"), at_hand.put("other")});

  REQUIRE(loading.lines.size() == 3);
  CHECK(loading.lines[0].refused.empty());
  CHECK_THAT(loading.lines[1].refused, Contains("stepd_plugin_v1 returned NULL"));
  CHECK(loading.lines[2].refused.empty());
}
