#pragma once

#include <chrono>
#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "host/executors/workers/workers.hpp"
#include "model/call_request.hpp"
#include "model/outcome.hpp"

namespace stepd::workers {

/// Counts one worker's failures in a row for each step type, and times its pauses (U21). Whether
/// the worker is spared depends on the others, so the engine decides that.
///
///   healthy ──(three steps fail)──▶ resting ──(pause)──▶ on_trial ──(a call)──▶ resting
///      ▲──────────────(a call succeeds, or none has failed for some time)──────────┘
///
/// The functions that return a bool say whether the result of `of` has changed for any type.
class WorkerHealth {
 public:
  [[nodiscard]] engine::Health of(std::string_view type) const;
  [[nodiscard]] std::vector<std::string> failing_types() const;
  [[nodiscard]] const std::vector<CallFailure>& failures() const { return failures_; }

  [[nodiscard]] bool call_sent(const engine::CallRequest& request, engine::SteadyPoint now);
  [[nodiscard]] bool call_ended(const engine::CallRequest& request, const engine::Outcome& outcome,
                                engine::SteadyPoint sent_at, engine::Now now);
  [[nodiscard]] bool check_times(engine::SteadyPoint now);
  void forget_streaks() { streaks_.clear(); }

  /// While calls may be barred from the worker, the engine is told of its free slots (U20).
  [[nodiscard]] bool is_watched() const { return watched_until_ != engine::SteadyPoint{}; }
  void watch(engine::SteadyPoint now);

 private:
  struct Streak {
    engine::Health health = engine::Health::healthy;
    std::set<std::pair<engine::JobId, engine::StepIndex>> steps{};
    std::size_t false_alarms = 0;  // Each doubles the number of steps that begin a rest.
    bool has_failed_trial = false;
    engine::SteadyPoint began_at{};
    engine::SteadyPoint failed_at{};
    engine::SteadyPoint paused_at{};
    engine::Duration pause{};
  };

  [[nodiscard]] bool succeeded(std::string_view type, engine::SteadyPoint sent_at);
  [[nodiscard]] bool failed(const engine::CallRequest& request, engine::SteadyPoint sent_at,
                            engine::SteadyPoint now);

  std::map<std::string, Streak, std::less<>> streaks_;
  std::vector<CallFailure> failures_;  // The latest comes last.
  engine::SteadyPoint watched_until_{};
};

}  // namespace stepd::workers
