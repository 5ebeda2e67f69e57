#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/core/runtime/clock.hpp"

namespace stepd::runtime {

/// Stands between the engine and the committer. It starts the calls that need not wait for their
/// records, and lets these records wait a moment for the answers, so that both share a commit
/// (H16). Whoever runs the engine calls all but `await_record`.
class EarlyCalls {
 public:
  static constexpr engine::Duration wait_max = std::chrono::milliseconds(2);

  /// None of the functions may block. The clock is borrowed.
  struct Surroundings {
    std::function<void(std::vector<engine::BoxedCall>)> start;
    std::function<void(std::vector<engine::Turn>)> post;  // It gives the turns to the committer.
    std::function<void()> wake;  // It makes the engine's thread call `end_wait_if_due`.
    const Clock& clock;
  };
  explicit EarlyCalls(Surroundings surroundings) : at_(std::move(surroundings)) {}

  /// A turn that has anything else to record or to do ends the wait, so no other job is delayed.
  void hand_on(engine::Turn turn);
  /// Returns when the wait ends, if a turn is waiting.
  [[nodiscard]] std::optional<engine::SteadyPoint> wait_end() const { return wait_end_; }
  void end_wait_if_due(bool is_last);
  /// The engine has been told what became of this batch.
  void settled(engine::BatchId batch);

  /// Any other thread may call this. It ends the wait if the call is an early one, and returns
  /// whether the commit of its record has been decided within the limit.
  [[nodiscard]] bool await_record(const engine::CallId& call, engine::Duration limit);

 private:
  void end_wait();

  const Surroundings at_;
  std::vector<engine::Turn> waiting_;
  std::optional<engine::SteadyPoint> wait_end_;
  std::deque<std::pair<engine::BatchId, engine::CallId>> by_batch_;  // It orders `undecided_`.
  std::atomic<bool> is_awaited_ = false;

  std::mutex mutex_;  // It guards `undecided_`.
  std::set<engine::CallId> undecided_;
  std::condition_variable decided_;
};

}  // namespace stepd::runtime
