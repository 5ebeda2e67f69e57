#pragma once

#include <filesystem>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>

#include "host/executors/plugin_loader/deploy_plan.hpp"
#include "host/executors/plugin_loader/plugin_build.hpp"
#include "host/executors/plugin_loader/registry_settings.hpp"

namespace stepd::plugin {

/// Loads builds from their copies, where their code is to run, and starts them. One thread at a
/// time, but for the opening of those that run apart.
class BuildLoader final {
 public:
  /// The settings are shared with what plugins were handed, which they may keep for as long as the
  /// process lives.
  explicit BuildLoader(std::shared_ptr<const RegistrySettings> settings);

  [[nodiscard]] const RegistrySettings& settings() const { return *settings_; }
  /// Builds that are opened from now on get these settings.
  void use(std::shared_ptr<const RegistrySettings> settings) { settings_ = std::move(settings); }

  /// The plugin of this id is to run in a process of its own.
  [[nodiscard]] bool runs_apart(const std::string& id) const;

  /// A build that has described itself, or a refusal.
  [[nodiscard]] std::variant<std::shared_ptr<PluginBuild>, std::string> open(
      const Candidate& candidate);

  /// Runs its init. Empty: it has started; else a refusal.
  [[nodiscard]] std::string start(const std::shared_ptr<PluginBuild>& build,
                                  const Candidate& candidate);

  /// Starts a build that runs apart once more, in a new process and with this loader's settings.
  /// A refusal is to be read after the plugin's name.
  [[nodiscard]] std::variant<std::shared_ptr<PluginBuild>, std::string> reopen(
      const PluginBuild& build) const;

  /// Starts a build in processes that serve nothing else, and runs `use`. Empty: it has run; else a
  /// refusal.
  [[nodiscard]] std::string preview(const Candidate& candidate, const Preview& use) const;

  /// Files that tell of builds that end the process; they stand beside their copies.
  [[nodiscard]] const std::set<std::filesystem::path>& crashed() const { return crashed_; }

 private:
  using Opened = std::variant<std::shared_ptr<PluginBuild>, std::string>;

  [[nodiscard]] bool has_ended_a_host(const Candidate& candidate);
  [[nodiscard]] Opened open_here(const Candidate& candidate);
  [[nodiscard]] Opened open_contained(const Candidate& candidate) const;
  [[nodiscard]] std::optional<std::string> refused_for_an_earlier_start(const Candidate& candidate);
  std::string start_here(const std::shared_ptr<PluginBuild>& build, const Candidate& candidate);
  [[nodiscard]] boost::json::object configuration_of(const std::string& id) const;
  [[nodiscard]] std::variant<boost::json::object, MissingSecret> configuration_here(
      const std::string& id) const;

  std::shared_ptr<const RegistrySettings> settings_;
  std::set<std::filesystem::path> crashed_;
  std::set<std::string> hanging_;  // ids of plugins whose init has not returned
};

}  // namespace stepd::plugin
