#pragma once

#include <cstddef>
#include <deque>
#include <set>
#include <utility>
#include <vector>

#include "host/core/engine/call_lanes.hpp"

namespace stepd::engine {

/// Bounds the bytes of the large arguments that this host's plugins have at one time (Z6). A step
/// that waits for bytes holds no slot, and counts as queued.
class LargeCalls {
 public:
  /// Takes the bytes and returns true, or lets the step wait behind those that came before it.
  [[nodiscard]] bool admit(ReadyStep step, std::size_t bytes) {
    if (waiting_.empty()) released_.clear();
    const bool was_released = released_.erase({step.job, step.step}) != 0;
    if ((waiting_.empty() || was_released) && fits(taken_, bytes)) {
      taken_ += bytes;
      return true;
    }
    waiting_.emplace(was_released ? waiting_.begin() : waiting_.end(), step, bytes);
    return false;
  }
  void give_back(std::size_t bytes) { taken_ -= bytes; }

  [[nodiscard]] bool has_waiting() const { return !waiting_.empty(); }
  /// Returns the first waiters for which there is room now. Each has to ask again.
  [[nodiscard]] std::vector<ReadyStep> take_fitting() {
    std::vector<ReadyStep> steps;
    for (std::size_t planned = taken_; has_waiting() && fits(planned, waiting_.front().second);
         waiting_.pop_front()) {
      steps.push_back(waiting_.front().first);
      released_.emplace(steps.back().job, steps.back().step);
      planned += waiting_.front().second;
    }
    return steps;
  }

 private:
  [[nodiscard]] static bool fits(std::size_t taken, std::size_t bytes) {
    constexpr std::size_t bytes_max = std::size_t{128} << 20U;
    return taken == 0 || taken + bytes <= bytes_max;
  }

  std::size_t taken_ = 0;
  std::deque<std::pair<ReadyStep, std::size_t>> waiting_;
  std::set<std::pair<JobId, StepIndex>> released_;
};

}  // namespace stepd::engine
