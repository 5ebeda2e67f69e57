#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "host/core/runtime/clock.hpp"
#include "host/features/jobs/figures/job_summary.hpp"

namespace stepd::http {

/// How far figures can be trusted.
struct Coverage {
  bool complete = true;                           // false: some jobs were left out
  std::optional<engine::TimePoint> counted_at{};  // of the background summary, if it was used
};

/// Visits the stored jobs of a range of ids, as groups (R4, R5). Any thread.
///
/// A quick visit reads a range of up to 10,000 jobs. For a larger one it uses a summary of the
/// whole store, reads the jobs that came later, and asks a background thread to renew the summary.
/// The thread rests 19 times as long as it works, and drops the summary after ten idle minutes.
class JobFigures {
 public:
  /// Survey and clock are borrowed and outlive it. The background thread calls `on_failure`.
  JobFigures(storage::Survey& survey, const runtime::Clock& clock,
             std::function<void(const std::string&)> on_failure)
      : survey_(survey), clock_(clock), on_failure_(std::move(on_failure)) {}

  /// Reads every job of the range. Both throw StoreError.
  void visit_all(storage::JobRange range, const GroupVisitor& visitor);
  [[nodiscard]] Coverage visit_quickly(storage::JobRange range, const GroupVisitor& visitor);

 private:
  struct Snapshot {
    JobSummary summary;
    engine::TimePoint begun_at;
  };

  /// Null if there is none yet.
  [[nodiscard]] std::shared_ptr<const Snapshot> last_snapshot();
  void request_renewal();
  void run(const std::stop_token& stop);
  /// Null if it failed or was stopped.
  [[nodiscard]] std::shared_ptr<const Snapshot> summarize(const std::stop_token& stop);

  storage::Survey& survey_;
  const runtime::Clock& clock_;
  const std::function<void(const std::string&)> on_failure_;

  std::mutex mutex_;  // guards all below
  std::condition_variable_any requested_;
  bool is_requested_ = false;
  std::shared_ptr<const Snapshot> snapshot_;  // also owned by the requests that read it
  std::jthread thread_;                       // started by the first request
};

}  // namespace stepd::http
