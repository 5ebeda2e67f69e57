#pragma once

#include <cstddef>
#include <functional>

#include "host/core/runtime/attempt_runner.hpp"
#include "host/core/runtime/call_watch.hpp"
#include "host/core/runtime/quick_lane.hpp"
#include "host/core/runtime/slow_lane.hpp"
#include "host/core/runtime/step_caller.hpp"
#include "host/core/runtime/step_counters.hpp"
#include "host/core/runtime/work_floor.hpp"

namespace stepd::runtime {

struct RunnerSettings {
  std::size_t workers = 64;  // calls at a time that may take long
  QuickLane::Settings quick;
  CallBudgets budgets;
};

/// Runs calls, each on a thread of the host's own that waits for it or runs its code. What is known
/// to be quick shares a lane; everything else has a worker to itself.
class CallRunner final : public AttemptRunner {
 public:
  /// Borrowed; all outlive the runner.
  struct Surroundings {
    StepCaller& caller;
    AttemptSink& sink;
    const Clock& clock;
    StepCounters& counters;
    std::function<void(const CallLogLine&)> log;
    StepCounters* connection_counters = nullptr;  // They count by named connection (X90).
    std::function<void(const CallChunk&)> stream{};
    values::LargeValues* large_values = nullptr;
  };
  CallRunner(Surroundings surroundings, const RunnerSettings& settings);
  ~CallRunner() override;

  void start(std::vector<engine::BoxedCall> requests) override;
  void stop(const engine::CallId& call, engine::StopCause cause) override;
  void shut_down() override;
  /// See CallWatch.
  [[nodiscard]] CallsByType silent_since(engine::SteadyPoint time) {
    return watch_.silent_since(time);
  }

 private:
  void report_unstarted(std::vector<engine::CallId> calls);

  CallWatch watch_;
  WorkFloor floor_;
  SlowLane slow_;
  QuickLane quick_;
  std::atomic<bool> closed_{false};
};

}  // namespace stepd::runtime
