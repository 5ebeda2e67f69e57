#pragma once

#include <algorithm>
#include <optional>
#include <utility>

#include "model/permit.hpp"
#include "model/record.hpp"
#include "model/time.hpp"

namespace stepd::engine {

/// Knows when the store next has to grant permits because time has passed. The store tells that
/// time with each batch; see `storage::BatchResult`.
class AdmissionTimer final {
 public:
  explicit AdmissionTimer(bool has_due_semaphores) : doubts_times_(has_due_semaphores) {}

  void note(TimePoint due, Now now) {
    if (due_ && *due_ <= due) return;
    due_ = due;
    look_at_ = now.steady + std::max(Duration::zero(), due - now.wall);
  }
  void note_clock_set_back(bool has_semaphores) {
    if (due_ || has_semaphores) doubts_times_ = true;
  }
  [[nodiscard]] std::optional<SteadyPoint> wake_at() const {
    return due_ ? std::optional(look_at_) : std::nullopt;
  }
  /// Returns the posting that asks the store, if its time has come.
  [[nodiscard]] std::optional<AdmissionsDue> fire(Now now) {
    const bool is_due = due_ && (now.wall >= *due_ || now.steady >= look_at_);
    if (!is_due && !doubts_times_) return std::nullopt;
    due_.reset();
    return AdmissionsDue{now.wall, std::exchange(doubts_times_, false)};
  }

 private:
  std::optional<TimePoint> due_;
  SteadyPoint look_at_{};
  bool doubts_times_;  // The clock may have been set back.
};

}  // namespace stepd::engine
