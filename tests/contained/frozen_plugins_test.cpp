#include <catch2/catch.hpp>
#include <filesystem>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "host/core/call/step_call.hpp"
#include "host/executors/plugin_loader/module_library.hpp"
#include "host/executors/plugin_loader/plugin_init.hpp"
#include "tests/contained/hosted.hpp"

#ifdef __x86_64__  // which they were built for

using namespace stepd;
using contained::testing::Hosted;
using engine::OutcomeKind;
namespace fs = std::filesystem;

namespace {

/// What tests/abi keeps of every version of the ABI.
std::vector<fs::path> frozen_plugins() {
  std::vector<fs::path> files;
  for (const auto& entry : fs::recursive_directory_iterator(STEPD_FROZEN_PLUGINS)) {
    if (entry.path().extension() == ".so") files.push_back(entry.path());
  }
  return files;
}

/// "v1_0.clang" of ".../1.0/clang.so"
std::string id_of(const fs::path& file) {
  std::string version = file.parent_path().filename().string();
  version.replace(version.find('.'), 1, "_");
  return "v" + version + "." + file.stem().string();
}

const std::string word = R"({"word":"x"})";
const std::string kept = R"({"word":"x","greeting":"none"})";

}  // namespace

TEST_CASE("a plugin of every frozen ABI version runs in a process of its own") {
  const auto files = frozen_plugins();
  REQUIRE(files.size() >= 4);
  for (const fs::path& file : files) {
    INFO(file);
    Hosted hosted({.file = file.string(), .id = id_of(file)});

    const auto outcome = hosted.call(id_of(file) + ".keep", word);

    CHECK(outcome.kind == OutcomeKind::succeeded);
    CHECK(outcome.output.view() == kept);
  }
}

TEST_CASE("a plugin of every frozen ABI version runs in the process of its host") {
  const plugin::HostFacts host("0.1.0", {});
  for (const fs::path& file : frozen_plugins()) {
    INFO(file);
    const auto opened = plugin::open_module(file, "{}");
    REQUIRE(std::holds_alternative<plugin::ModuleLibrary>(opened));
    const auto& module = std::get<plugin::ModuleLibrary>(opened);
    REQUIRE(plugin::initialise(*module.plugin, host, "{}") == std::nullopt);
    const plugin::StepModule& keep = module.description.steps.front();
    const auto request = Hosted::request(id_of(file) + ".keep", word, 1);
    REQUIRE(keep.type.name == request.type);

    plugin::KeptPorts ports;
    const auto outcome = plugin::run_call(keep, request, ports, {}, {});

    CHECK(outcome.kind == OutcomeKind::succeeded);
    CHECK(outcome.output.view() == kept);
    CHECK(ports.heard ==
          std::vector<std::string>{"heartbeat", "progress 500 half", "log 1 kept " + word});
    CHECK(plugin::quiesce(*module.plugin, std::chrono::seconds(1)) == std::nullopt);
  }
}

#endif
