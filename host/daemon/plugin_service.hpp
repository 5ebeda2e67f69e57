#pragma once

#include <chrono>
#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "host/config/config.hpp"
#include "host/core/cluster/periodic_thread.hpp"
#include "host/core/runtime/live_host.hpp"
#include "host/daemon/open_files.hpp"
#include "host/daemon/open_store.hpp"
#include "host/executors/plugin_loader/folder_watch.hpp"
#include "host/executors/plugin_loader/plugin_registry.hpp"
#include "host/executors/plugin_process/process_containment.hpp"
#include "host/features/plugins/file_changes.hpp"
#include "host/features/plugins/plugin_control.hpp"
#include "host/features/plugins/plugin_log.hpp"
#include "host/features/plugins/restart_requests.hpp"

namespace stepd::daemon {

/// Keeps the loaded plugins in line with their folders, the step servers and the configuration, and
/// offers each change to the host. The main thread loads, starts and stops it; the rest is for any
/// thread.
class PluginService final : public http::PluginControl {
 public:
  /// The references are borrowed and outlive the service.
  struct Parts {
    const Config& config;
    const RaisedFileLimit& files;
    OpenStore& storage;
    access::Access& access;
    SharedSecrets secrets{};
    std::optional<engine::ModuleHash> crashed{};  // This build ended the previous process.
    std::function<void(runtime::LiveHost::Plugins)> offer{};  // It is called only after `start`.
  };
  explicit PluginService(Parts parts);

  [[nodiscard]] const plugin::PluginRegistry& registry() const { return registry_; }
  [[nodiscard]] runtime::ObserveCalls call_observer() {
    return std::bind_front(&contained::ProcessContainment::observe, &containment_);
  }

  /// Loads what is in the folders now, and the builds that unsettled jobs still need.
  [[nodiscard]] runtime::LiveHost::Plugins load();
  /// Follows the folders from now on.
  void start();
  /// Refuses the deploys and reloads that are waiting for a build to start.
  void cancel_starts() { containment_.cancel_starts(); }
  void stop();
  /// Lets the plugins end their threads after the last call.
  void quiesce(std::chrono::milliseconds grace);

  void on_description(const std::string& server, const plugin::ServerDescription& description);
  /// Lets go of the replaced builds that no job needs.
  void forget_builds();
  void look_at_refused_plugins();

  /// Applies the secrets, databases and plugin tables of `config`, and gives the `changed` plugins
  /// new processes. If one of them refuses, nothing changes and the reasons are returned.
  [[nodiscard]] std::vector<ConfigProblem> reconfigure(const Config& config,
                                                       std::set<std::string> changed);

  [[nodiscard]] std::filesystem::path staging_folder() const override;
  [[nodiscard]] std::variant<plugin::DeployPlan, plugin::Refusal> check(
      const std::filesystem::path& staged, const plugin::Preview& preview) override;
  void rescan() override;
  bool reinstate(const std::string& id) override;
  [[nodiscard]] std::string restart(const std::string& id) override;
  /// Another host has asked for the restart. It does not block.
  void restart_soon(const std::string& id) { restarts_.add(id); }

 private:
  [[nodiscard]] plugin::RegistrySettings registry_settings();
  [[nodiscard]] runtime::LiveHost::Plugins plugins();
  void on_plugin_files(const plugin::FolderWatch::News& news);
  [[nodiscard]] bool wait_until_built(const std::filesystem::path& file) const;
  void follow_reinstatements();
  engine::Duration poll();
  // The caller of these three holds `offering_`.
  [[nodiscard]] plugin::PluginRegistry::Loading load_files(
      const std::vector<std::filesystem::path>& files);
  void load_changed(std::set<std::filesystem::path> files);
  void announce(const plugin::PluginRegistry::Loading& loading);

  const Parts at_;
  BuildLog builds_;
  contained::ProcessContainment containment_;
  plugin::FolderWatch folders_;
  plugin::PluginRegistry registry_;
  std::mutex offering_;  // It is held from a change of the registry until the host knows of it.
  std::set<std::string> servers_;  // The configured step servers. `offering_` guards them.
  FileChanges changes_;            // `offering_` guards it, and the next two.
  bool has_unoffered_change_ = false;
  bool is_started_ = false;
  bool is_poll_failing_ = false;
  RestartRequests restarts_;
  cluster::PeriodicThread poller_;
};

}  // namespace stepd::daemon
