#pragma once

#include <algorithm>
#include <cstddef>
#include <deque>
#include <utility>
#include <vector>

#include "host/core/engine/call_lanes.hpp"

namespace stepd::engine {

/// Bounds the bytes of the large arguments that this host's plugins have at one time (Z6). A step
/// that waits for bytes holds no slot, and counts as queued.
class LargeCalls {
 public:
  /// Takes the bytes and returns true, or lets the step wait. It leaves room for the first waiter.
  [[nodiscard]] bool admit(ReadyStep step, std::size_t bytes) {
    const std::size_t wanted = waiting_.empty() ? bytes : std::max(bytes, waiting_.front().second);
    if (!fits(taken_, wanted)) {
      waiting_.emplace_back(step, bytes);
      return false;
    }
    taken_ += bytes;
    return true;
  }
  void give_back(std::size_t bytes) { taken_ -= bytes; }

  [[nodiscard]] bool has_waiting() const { return !waiting_.empty(); }
  /// Returns the first waiters for which there is room now. Each has to ask again.
  [[nodiscard]] std::vector<ReadyStep> take_fitting() {
    std::vector<ReadyStep> steps;
    for (std::size_t planned = taken_; has_waiting() && fits(planned, waiting_.front().second);
         waiting_.pop_front()) {
      steps.push_back(waiting_.front().first);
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
};

}  // namespace stepd::engine
