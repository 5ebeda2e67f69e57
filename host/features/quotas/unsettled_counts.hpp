#pragma once

#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "host/core/runtime/clock.hpp"
#include "storage/survey.hpp"

namespace stepd::http {

class JobReservation;

/// Estimates each tenant's unsettled jobs as the store's last count plus the submits since (Q14).
/// Requests renew the count, and spend at most a tenth of the time on that. Any thread.
class UnsettledCounts {
 public:
  /// The survey and the clock are borrowed.
  UnsettledCounts(storage::Survey& survey, const runtime::Clock& clock)
      : survey_(survey), clock_(clock) {}

  /// Returns null if the tenant has `max` jobs or more. Throws StoreError.
  [[nodiscard]] std::shared_ptr<JobReservation> reserve(const std::string& tenant, std::size_t max);
  /// Returns the estimates, after a new count if the time allows. Throws StoreError.
  [[nodiscard]] storage::JobsByTenant counts();
  /// The next request waits for a new count.
  void invalidate();

 private:
  friend class JobReservation;

  /// If `may_skip`, the caller does not wait for another thread's count. Throws StoreError.
  void renew(bool may_skip);
  /// The caller holds the mutex.
  [[nodiscard]] std::size_t estimate(const std::string& tenant) const;

  storage::Survey& survey_;
  const runtime::Clock& clock_;
  std::mutex counting_;  // It is held while the store counts, and is locked before `mutex_`.

  std::mutex mutex_;  // It guards what follows.
  storage::JobsByTenant counted_;
  storage::JobsByTenant submitted_;  // These were submitted after the last count had begun.
  storage::JobsByTenant reserved_;
  std::optional<engine::SteadyPoint> counted_at_;  // The last count began then.
  engine::SteadyPoint allowed_from_{};             // The next one may begin then.
};

/// Counts one job for its tenant. It must be kept until the host has answered the job's submit.
class JobReservation {
 public:
  JobReservation(UnsettledCounts& counts, std::string tenant);
  ~JobReservation();
  JobReservation(const JobReservation&) = delete;
  JobReservation& operator=(const JobReservation&) = delete;

 private:
  UnsettledCounts& counts_;
  const std::string tenant_;
};

}  // namespace stepd::http
