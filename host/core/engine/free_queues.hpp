#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <map>

#include "host/core/engine/engine.hpp"
#include "model/permit.hpp"

namespace stepd::engine {

/// Predicts which queues have room, so that a new job may start before the store has granted its
/// permit (Q18). The store checks each prediction. A wrong one costs a load and a commit, so a busy
/// queue is tried less and less often.
class FreeQueues {
 public:
  /// Says whether the job starts in this batch, and notes it if so.
  [[nodiscard]] bool try_start(const Permit& permit, BatchId batch, SteadyPoint now) {
    Forecast& queue = forecasts_[permit.owner];
    if (now < queue.busy_until || queue.unconfirmed >= queue.unconfirmed_max) return false;
    ++queue.unconfirmed;
    starts_.push_back({.batch = batch, .job = permit.job, .queue = &queue});
    return true;
  }

  /// Learns from the starts that the batch had.
  void settle(const BatchOutcome& outcome, SteadyPoint now) {
    for (; !starts_.empty() && starts_.front().batch <= outcome.batch; starts_.pop_front()) {
      Forecast& queue = *starts_.front().queue;
      --queue.unconfirmed;
      // If the submit has failed too, as a duplicate does, the queue was never asked.
      const auto failures = std::ranges::count(outcome.not_committed, starts_.front().job);
      if (now < queue.busy_until || failures > 1) continue;
      if (failures == 1) {
        queue.unconfirmed_max = 1;
        queue.busy_until = now + queue.pause;
        queue.pause = std::min(2 * queue.pause, longest_pause);
      } else {
        queue.unconfirmed_max = std::min(queue.unconfirmed_max + 1, most_unconfirmed);
        queue.pause = shortest_pause;
      }
    }
  }

 private:
  static constexpr Duration shortest_pause = std::chrono::seconds(1);
  static constexpr Duration longest_pause = std::chrono::seconds(16);
  static constexpr std::size_t most_unconfirmed = 32;

  struct Forecast {
    SteadyPoint busy_until{};
    Duration pause = shortest_pause;
    std::size_t unconfirmed = 0;
    std::size_t unconfirmed_max = 1;
  };
  struct Start {
    BatchId batch = 0;
    JobId job{};
    Forecast* queue = nullptr;
  };

  std::map<SemaphoreOwner, Forecast> forecasts_;
  std::deque<Start> starts_;  // These are not confirmed yet, the oldest first.
};

}  // namespace stepd::engine
