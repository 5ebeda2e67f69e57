#pragma once

#include <list>
#include <mutex>
#include <optional>
#include <thread>

#include "host/daemon/open_files.hpp"
#include "host/daemon/reload/secret_watch.hpp"
#include "host/daemon/worker/refused_files.hpp"
#include "host/executors/plugin_loader/folder_watch.hpp"
#include "host/executors/plugin_process/process_containment.hpp"
#include "host/executors/plugin_worker/connection.hpp"
#include "host/features/plugins/plugin_log.hpp"
#include "host/features/plugins/restart_requests.hpp"

namespace stepd::daemon {

/// What `stepd worker` is told besides its configuration.
struct WorkerOptions {
  plugin_worker::Server server{};
  std::string name{};
  std::vector<std::string> labels{};
  engine::Duration grace{};
  std::string health{};  // This is HOST:PORT, or empty.
};

/// Keeps a session for each loaded build, and drains it when the build is replaced (U14). The main
/// thread calls it.
class ServedPlugins {
 public:
  /// Loads the plugins, and borrows both arguments. Throws std::runtime_error.
  ServedPlugins(const Config& config, const WorkerOptions& options);
  ~ServedPlugins() { folders_.stop(); }
  ServedPlugins(const ServedPlugins&) = delete;
  ServedPlugins& operator=(const ServedPlugins&) = delete;

  /// Connects, and watches the folders.
  void start();
  /// Begins the orderly end (U7).
  void leave();
  /// Returns why the worker takes no calls, or an empty text.
  [[nodiscard]] std::string unreadiness();
  /// Applies the time limits. Returns an exit code once the process is to end.
  [[nodiscard]] std::optional<int> tick();

 private:
  struct Served {
    Served(const plugin_worker::Settings& settings, plugin_worker::Offer offer)
        : session(settings, std::move(offer)) {}
    plugin_worker::Session session;
    bool is_current = true;
    bool has_ended = false;
    std::jthread connection;
  };

  [[nodiscard]] plugin::RegistrySettings settings_of_registry();
  [[nodiscard]] plugin_worker::Offer offer_of(const plugin::PluginLine& line) const;
  void load(const std::vector<std::filesystem::path>& files);
  void follow_builds();
  void share_slots();
  [[nodiscard]] std::string restart(const std::string& id);
  void forget_ended();
  [[nodiscard]] int finish();

  const Config& config_;
  const WorkerOptions& options_;
  const RaisedFileLimit files_;
  const SharedSecrets secrets_;
  SecretWatch secret_watch_{config_};
  RestartRequests restarts_;
  const plugin_worker::Settings settings_;
  contained::ProcessContainment containment_;
  plugin::FolderWatch folders_;
  plugin::PluginRegistry registry_;
  RefusedFiles refused_;
  std::mutex mutex_;  // It guards the rest against the thread of the folder watch.
  std::optional<plugin_worker::Clock::time_point> grace_ends_at_;
  std::list<Served> served_;
};

}  // namespace stepd::daemon
