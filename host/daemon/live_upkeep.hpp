#pragma once

#include <atomic>
#include <mutex>

#include "host/config/current_config.hpp"
#include "host/core/runtime/host.hpp"
#include "host/features/connectors/connection_check.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "host/features/monitoring/span_export.hpp"
#include "storage/access_store.hpp"

namespace stepd::daemon {

class ConfigReloader;
class JobFolders;
class Problems;
class SourceRouter;
class StoreRetention;

/// Backups, reloads and the doctor of a daemon that runs. Any thread.
class LiveUpkeep final : public http::Upkeep {
 public:
  /// Borrowed; all outlive it.
  struct Parts {
    const CurrentConfig& config;
    ConfigReloader& reloader;
    runtime::Host& host;
    const StoreRetention& retention;
    storage::AccessStore& audit;
    SpanExport& spans;
    ConnectionCheck& connections;
    Problems& problems;
    JobFolders& job_folders;
    const SourceRouter& sources;
    http::Certificate* certificate = nullptr;
  };
  explicit LiveUpkeep(Parts parts);

  [[nodiscard]] Backup back_up() override;
  [[nodiscard]] std::vector<http::Finding> examine(bool is_deep) override;
  [[nodiscard]] http::ConfigReload reload() override;
  [[nodiscard]] http::RetentionReport retention() override;
  [[nodiscard]] std::vector<http::Finding> problems() override;
  void claim_job_files(const std::string& tenant) override;
  [[nodiscard]] std::string delete_job_files(const std::string& tenant) override;
  [[nodiscard]] Figures figures() override;

  /// What is under way is given up.
  void stop() { ending_ = true; }

 private:
  /// For work to ask between its pieces whether it goes on, given its CPU time; it rests there.
  [[nodiscard]] std::function<bool(engine::Duration)> modestly();

  const Parts at_;
  std::atomic<bool> ending_ = false;
  std::mutex backing_up_;  // held while the work folder is in use
};

}  // namespace stepd::daemon
