#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/system/alternate_stack.hpp"
#include "host/core/engine/engine.hpp"
#include "host/core/runtime/attempt_runner.hpp"
#include "host/core/runtime/call_budget.hpp"
#include "host/core/runtime/call_slot.hpp"
#include "host/core/runtime/call_watch.hpp"
#include "host/core/runtime/clock.hpp"
#include "host/core/runtime/step_caller.hpp"
#include "host/core/runtime/step_counters.hpp"
#include "host/core/values/large_values.hpp"

namespace stepd::runtime {

/// A line a plugin logs from within a call.
struct CallLogLine {
  const engine::CallRequest& request;
  std::int32_t level = 0;  // the plugin ABI's: 0 debug, 1 info, 2 warning, 3 error
  std::string_view message;
  std::string_view fields_json;
  bool is_process_output = false;  // It may not be the call's, so the job does not keep it.
};

/// A chunk that a call streams.
struct CallChunk {
  const engine::CallRequest& request;
  std::uint64_t index = 0;  // A call counts its chunks from 0.
  std::string_view json;    // It is empty in place of a chunk that was left out.
};

/// What all workers share, and how one of them runs one call.
struct WorkFloor {
  StepCaller& caller;
  AttemptSink& sink;
  const Clock& clock;
  CallWatch& watch;
  StepCounters& counters;
  const CallBudgets budgets;
  std::function<void(const CallLogLine&)> log;  // any thread; empty: nobody listens
  StepCounters* connection_counters = nullptr;
  std::function<void(const CallChunk&)> stream{};  // It is optional, like `log`.
  values::LargeValues* large_values = nullptr;     // Without it, all values stay in their records.
};

/// Says whether the engine records this outcome as `timed_out` if the call has overrun.
[[nodiscard]] bool says_only_that_it_stopped(engine::OutcomeKind kind);

[[nodiscard]] engine::Outcome stopped_before_it_began();

/// Reports that nobody could be found to run these, which none of their code is to blame for: they
/// are tried again, without an attempt being charged.
[[nodiscard]] std::vector<engine::CallReported> without_worker(
    const std::deque<engine::BoxedCall>& requests, const std::string& fact);

/// One worker's place: its slot under the watch, and its own stack for signal handlers. Lives on
/// the worker's thread.
class WorkPlace {
 public:
  explicit WorkPlace(WorkFloor& floor, CallWatch::OnStuck on_stuck = {});
  ~WorkPlace();
  WorkPlace(const WorkPlace&) = delete;
  WorkPlace& operator=(const WorkPlace&) = delete;

  /// Takes the call on, so that `stop` reaches it from here on.
  void begin(const engine::CallRequest& request, std::optional<engine::Duration> stuck_after);
  /// For a call that is to stop before it has run anything.
  void ask_to_stop() { slot_->stop(call_); }
  /// Runs the call begun with. One that was sent ahead is the next of `ahead`.
  [[nodiscard]] engine::CallReported run(const engine::CallRequest& request,
                                         plugin::CallsAhead* ahead = nullptr);
  /// See StepCaller.
  [[nodiscard]] StepCaller::Share send_ahead(
      std::span<const engine::CallRequest* const> calls) const;

 private:
  [[nodiscard]] engine::Outcome run_now(const engine::CallRequest& request,
                                        plugin::CallPorts& ports);
  void complete(engine::Outcome& outcome, const engine::CallRequest& request,
                engine::Duration took);

  WorkFloor& floor_;
  const std::shared_ptr<CallSlot> slot_;  // owned here and by the watch while it looks
  StepCounter counter_;
  plugin::AlternateStack stack_;
  std::stop_token stop_;
  engine::CallId call_;
  engine::SteadyPoint began_;
};

}  // namespace stepd::runtime
