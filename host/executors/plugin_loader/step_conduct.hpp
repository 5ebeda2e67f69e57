#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <mutex>
#include <optional>
#include <set>

#include "model/outcome.hpp"
#include "model/time.hpp"

namespace stepd::plugin {

/// Collects the evidence for an automatic rollback from the executing calls of one step type on
/// one build (J14). Any thread may use it.
class StepConduct final {
 public:
  /// The build is rolled back once it has shown a bug in this many jobs within this time.
  static constexpr std::size_t trial_jobs = 3;
  static constexpr std::chrono::minutes trial_duration{10};

  StepConduct() = default;
  StepConduct(const StepConduct&) = delete;
  StepConduct& operator=(const StepConduct&) = delete;

  /// Its build has replaced one whose last call of this type had succeeded.
  void put_on_trial(engine::TimePoint since);
  void end_trial() { is_unproven_ = false; }
  [[nodiscard]] bool is_on_trial(engine::TimePoint now) const;
  /// Returns when its trial began, even if that is over.
  [[nodiscard]] std::optional<engine::TimePoint> trial_since() const;

  /// Notes the end of a call, and returns whether it has shown a bug. A success ends the trial.
  [[nodiscard]] bool ended(const engine::Outcome& outcome);
  /// Counts a job with such a call, and returns whether there are enough for a rollback.
  [[nodiscard]] bool count_bug_in(engine::JobId job);

  [[nodiscard]] bool succeeded_last() const { return succeeded_last_; }
  /// Of a call that an earlier process has made.
  void had_succeeded() { succeeded_last_ = true; }

 private:
  std::atomic<bool> succeeded_last_ = false;
  std::atomic<bool> is_unproven_ = false;
  mutable std::mutex mutex_;  // It guards what follows.
  std::optional<engine::TimePoint> trial_since_;
  std::set<engine::JobId> jobs_with_bug_;
};

}  // namespace stepd::plugin
