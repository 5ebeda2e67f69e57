#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "host/config/current_config.hpp"
#include "host/core/cluster/periodic_thread.hpp"
#include "host/daemon/daemon.hpp"
#include "host/daemon/open_store.hpp"
#include "host/daemon/plugin_service.hpp"
#include "host/daemon/reload/secret_watch.hpp"
#include "host/features/connectors/standing_jobs.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "host/features/plugins/step_server_watch.hpp"
#include "host/features/quotas/tenant_quotas.hpp"
#include "host/features/webhooks/webhooks.hpp"

namespace stepd::daemon {

class JobFolders;

/// Reads the configuration again and applies what needs no restart, all of it or nothing. Any
/// thread may call it; reloads run one at a time.
class ConfigReloader {
 public:
  /// All are borrowed and outlive it.
  struct Parts {
    const ConfigSource& source;
    CurrentConfig& config;
    OpenStore& storage;
    const cluster::Member* member = nullptr;  // It is null on SQLite.
    runtime::CallSecrets& secrets;
    PluginService& plugins;
    StepServerWatch& step_servers;
    StandingJobs& standing_jobs;
    http::Webhooks& webhooks;
    http::TenantQuotas& quotas;
    access::Access& access;
    JobFolders& job_folders;
  };
  explicit ConfigReloader(Parts parts);

  /// Reloads are refused before `start` and after `stop`, which waits for the one under way.
  void start();
  void stop();

  /// Throws Refusal, and has then changed nothing.
  [[nodiscard]] http::ConfigReload reload();
  [[nodiscard]] http::ReloadFigures figures() const;

 private:
  [[noreturn]] void refuse(const std::vector<ConfigProblem>& problems);
  [[nodiscard]] std::set<std::string> in_process_plugins() const;
  [[nodiscard]] engine::Duration follow_secrets();
  void apply(const Config& next);
  void announce_to_other_hosts(const Config& next);

  const Parts at_;
  std::atomic<bool> has_failed_ = false;
  std::atomic<engine::TimePoint> succeeded_at_;
  std::atomic<std::size_t> keys_needing_restart_ = 0;

  std::mutex reloading_;  // It is held during a reload, and guards what follows.
  bool is_running_ = false;
  SecretWatch secret_watch_;
  cluster::PeriodicThread watcher_;
};

}  // namespace stepd::daemon
