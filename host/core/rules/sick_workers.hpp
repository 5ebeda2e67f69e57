#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "model/call_request.hpp"
#include "model/entry.hpp"

/// Keeps calls away from workers that have failed their step, or that fail many steps (U20, U21).
namespace stepd::engine {

/// Records in the step's state which worker has ended a call.
void note_worker(JobState& job, const CallEnded& entry);

/// A worker has failed the step's execute, and no call has succeeded or suspended since.
[[nodiscard]] inline bool has_failed_on_worker(const StepState& step) {
  return step.ran_on && !step.ran_on->failed_on.empty();
}

/// A step of the job is ready, and has failed on a worker.
[[nodiscard]] bool has_ready_retry(const JobState& job);

/// The step has crashed or has one attempt left, so it waits for another worker beyond 10 s.
[[nodiscard]] bool has_few_attempts(const JobState& job, StepIndex step);

/// The vacant pool stands for a healthy worker that has left a moment ago (U21).
[[nodiscard]] inline bool has_absent_worker(const StepType& pool) {
  return pool.pool == PoolState::vacant && !pool.workers.members.empty();
}

/// Returns `serving_pools`, followed by the pools of absent workers.
[[nodiscard]] std::vector<const StepType*> present_and_absent_pools(const Catalogue& catalogue,
                                                                    std::string_view type,
                                                                    std::string_view label);

/// Returns the members of these pools that must not get the step's next call. At least one member
/// remains. The result is absent if nothing restricts the call.
[[nodiscard]] Rare<BarredWorkers> barred_workers(const JobState& job, StepIndex step,
                                                 std::span<const StepType* const> pools);

/// The ready step has waited for another worker for long enough to record AvoidanceEnded.
[[nodiscard]] bool may_end_avoidance(const JobState& job, StepIndex step, TimePoint now);

}  // namespace stepd::engine
