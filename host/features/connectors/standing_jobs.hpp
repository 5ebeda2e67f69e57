#pragma once

#include <condition_variable>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "host/config/current_config.hpp"
#include "host/core/runtime/host.hpp"
#include "host/features/connectors/sources/outbox_claims.hpp"
#include "host/features/doctor/upkeep.hpp"

namespace stepd::daemon {

/// Keeps one job running for each outbox and each source of a broker. Each day has a new one, since
/// nothing that an unsettled job needs is removed. A cancelled job is replaced within seconds, a
/// failed one within ten minutes, and a paused one not at all (P20). It has a thread of its own,
/// because on a full disk a submit may wait until there is room. One thread at a time calls it.
class StandingJobs {
 public:
  /// All are borrowed and outlive it.
  StandingJobs(const CurrentConfig& config, runtime::Host& host, OutboxClaims& outboxes,
               ConnectionCheck& connections)
      : config_(config), host_(host), outboxes_(outboxes), connections_(connections) {}

  /// Returns once the first jobs are submitted, or after two seconds. It is called again after a
  /// reload of the configuration.
  void start();
  /// Call it after the host has stopped, which ends a submit that waits.
  void stop() { thread_ = {}; }

 private:
  void run(const std::stop_token& stop);
  void renew(bool submits_all);

  const CurrentConfig& config_;
  runtime::Host& host_;
  OutboxClaims& outboxes_;
  ConnectionCheck& connections_;
  std::mutex mutex_;  // guards the two flags
  std::condition_variable_any changed_;
  bool has_new_config_ = false;
  bool has_submitted_ = false;
  std::jthread thread_;
};

/// Reports the jobs that are paused or parked, or have failed `failures_min` times in a row.
/// Any thread. Throws StoreError.
[[nodiscard]] std::vector<http::Finding> stalled_standing_jobs(const Config& config,
                                                               storage::Reader& reader,
                                                               engine::TimePoint now,
                                                               std::uint32_t failures_min);

/// Names the databases whose outbox has had a job although `outbox` is not stated. Throws
/// StoreError.
[[nodiscard]] std::set<std::string> claimed_outboxes(const Config& config, storage::Reader& reader);

}  // namespace stepd::daemon
