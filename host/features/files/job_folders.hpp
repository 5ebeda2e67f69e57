#pragma once

#include <atomic>
#include <filesystem>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "host/config/current_config.hpp"
#include "host/core/cluster/member.hpp"
#include "host/core/cluster/periodic_thread.hpp"
#include "host/core/runtime/host.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "host/features/files/job_files.hpp"
#include "host/features/retention/store_retention.hpp"

namespace stepd::daemon {

/// Deletes the folders `job.files` whose jobs are gone (J20).
///
/// A folder without a job may belong to another store, or to the original of a restored one. So a
/// host first claims a folder while it finds the job in its own store, and deletes only what it has
/// claimed. The claims are kept in the state folder. `start` is for the owner's thread, and the
/// rest for any. An empty `tenant` stands for all.
class JobFolders final : public http::JobFiles {
 public:
  /// All are borrowed and outlive it.
  struct Parts {
    const CurrentConfig& config;
    runtime::Host& host;
    const StoreRetention& retention;
    cluster::Member* member = nullptr;  // It is null on SQLite.
  };
  /// Applies `files_groups`. Throws std::runtime_error.
  explicit JobFolders(Parts parts);

  /// Call it once the host has started.
  void start();
  void stop();
  /// Call it after a reload, which may have changed the folders.
  void wake() { thread_.wake(); }

  /// Call it before jobs are removed. Failures are logged.
  void claim(std::string_view tenant);
  /// Returns why a folder could not be deleted, or nothing. Throws StoreError.
  [[nodiscard]] std::string delete_unused(std::string_view tenant);
  void claim_jobs(const std::string& tenant, const FirstIds& ids) override;
  [[nodiscard]] std::string erase_exports(const std::string& tenant, const FirstIds& ids) override;
  [[nodiscard]] std::string delete_jobs(const std::string& tenant, const FirstIds& ids) override;
  /// Says whether the other hosts share the files folders.
  [[nodiscard]] std::vector<http::Finding> findings() const;

 private:
  using Folders = std::set<std::filesystem::path>;

  [[nodiscard]] engine::Duration sweep();
  [[nodiscard]] std::string delete_among(const Folders& claimed, std::string_view tenant);
  [[nodiscard]] bool is_in_use(const std::filesystem::path& folder) const;
  [[nodiscard]] bool has_succeeded(const std::filesystem::path& folder) const;
  [[nodiscard]] storage::FoundJobs first_job_of(const std::filesystem::path& folder) const;
  [[nodiscard]] storage::FoundJobs latest_resume_of(const std::filesystem::path& folder) const;
  void release_replaced_exports() const;
  [[nodiscard]] Folders claims() const;
  void change_claims(const Folders& added, const Folders& dropped);

  const Parts at_;
  const std::filesystem::path file_;
  std::atomic<bool> is_ending_ = false;
  mutable std::mutex mutex_;  // It guards `claims_` and the file.
  Folders claims_;
  cluster::PeriodicThread thread_;
};

}  // namespace stepd::daemon
