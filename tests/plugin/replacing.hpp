#pragma once

#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "host/core/call/step_call.hpp"
#include "host/executors/plugin_loader/plugin_file.hpp"
#include "host/executors/plugin_loader/plugin_registry.hpp"
#include "tests/call/kept_ports.hpp"
#include "tests/plugin/small_plugins.hpp"

namespace stepd::plugin {

inline constexpr engine::TimePoint noon{std::chrono::hours(12)};

/// A registry over a folder, begun anew as often as the test wants it.
struct Replacing : PluginsAtHand {
  Replacing() {
    settings.now = [this] { return now; };
    settings.look_again = [this](const std::filesystem::path& file) { asked.push_back(file); };
    begin_anew();
  }

  PluginRegistry::Loading begin_anew() {
    registry.reset();
    registry = std::make_unique<PluginRegistry>(settings);
    (void)registry->load(plugin_files(folder));
    return registry->restore();
  }

  PluginRegistry::Loading load(const std::filesystem::path& file) const {
    return registry->load({file});
  }
  PluginRegistry::Loading remove(const std::filesystem::path& file) const {
    std::filesystem::remove(file);
    return registry->load({file});
  }

  /// What takes new jobs: the version; empty: nothing does.
  [[nodiscard]] std::string loaded() const {
    const auto* type = registry->catalogue()->find("good.echo");
    return type ? type->plugin.substr(type->plugin.find(' ') + 1) : "";
  }
  [[nodiscard]] std::vector<std::string> earlier() const {
    std::vector<std::string> builds;
    for (const auto& [type, withdrawn, elsewhere] :
         registry->catalogue()->earlier_builds("good.echo")) {
      builds.push_back(type.plugin.substr(type.plugin.find(' ') + 1) +
                       (withdrawn ? ", withdrawn" : ""));
    }
    return builds;
  }
  [[nodiscard]] std::string refusal() const {
    for (const PluginLine& line : registry->lines()) {
      if (line.standing == Standing::refused) return line.refused;
    }
    return "";
  }
  [[nodiscard]] engine::ModuleHash module() const {
    return registry->catalogue()->find("good.echo")->module;
  }
  /// The step is called, on the loaded build or on that one.
  [[nodiscard]] engine::OutcomeKind call(engine::ModuleHash of = {}) const {
    const auto step = registry->find("good.echo", of);
    if (!step) return engine::OutcomeKind::lost;
    KeptPorts ports;
    return run_call(*step, {.id = {{1}, 1}, .step = "s", .args = text::JsonText("{}")}, ports, {})
        .kind;
  }
  /// Each call is that of another job.
  void end(engine::OutcomeKind kind, int times = 1) const {
    for (int time = 0; time < times; ++time) {
      registry->ended(*registry->find("good.echo"), engine::JobId{++jobs},
                      {.kind = kind, .error = {"down", "no connection", {}}});
    }
  }
  mutable std::int64_t jobs = 0;
  engine::TimePoint now = noon;
  std::vector<std::filesystem::path> asked{};
  std::unique_ptr<PluginRegistry> registry{};
};

}  // namespace stepd::plugin
