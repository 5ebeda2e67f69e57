#pragma once

#include <mutex>

#include "host/config/config.hpp"
#include "host/core/runtime/live_host.hpp"
#include "host/features/access/audit.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "storage/retention_periods.hpp"

namespace stepd::daemon {

/// Keeps a host on its store's retention, and reports it (D16). Any thread may use it.
class StoreRetention {
 public:
  /// All are borrowed and outlive it.
  StoreRetention(const Config& config, runtime::LiveHost& host, access::Audit& audit)
      : config_(config), host_(host), audit_(audit) {}

  /// Logs and audits what this host's start has changed. It must come before the host starts.
  void start(const storage::RetentionChange& change);
  /// Applies the store's rows, which another host may have changed.
  void follow(const storage::RetentionPeriods& recorded);

  [[nodiscard]] std::chrono::seconds audit_kept() const;
  /// Returns the shorter of the two periods for jobs.
  [[nodiscard]] std::chrono::seconds jobs_kept() const;
  /// The report is empty until the store's rows are known.
  [[nodiscard]] http::RetentionReport report() const;

 private:
  void announce(const std::string& kind, const storage::RetentionChange& in_force);

  const Config& config_;
  runtime::LiveHost& host_;
  access::Audit& audit_;
  bool has_started_ = false;  // Only the thread that starts the host uses it.
  mutable std::mutex mutex_;  // It guards `periods_`.
  storage::RetentionPeriods periods_;
};

}  // namespace stepd::daemon
