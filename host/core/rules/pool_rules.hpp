#pragma once

#include <boost/container/small_vector.hpp>
#include <chrono>
#include <optional>
#include <string>

#include "host/core/rules/job_state.hpp"
#include "model/call_request.hpp"
#include "model/plugin_grants.hpp"
#include "model/worker_pool.hpp"

/// Which pools of workers get a step's next call, and when a returned call is repeated (U2 to U4).
namespace stepd::engine {

/// A step asks for attention when no pool has been able to run its calls for so long (U4).
inline constexpr Duration unfit_attention_after = std::chrono::minutes(10);

inline constexpr std::uint32_t suspect_after_losses = 3;

/// The step's calls may harm others, so a worker runs only a few such calls at a time (U10).
[[nodiscard]] inline bool is_suspect(const StepState& step) {
  return step.worker.is_suspect || step.lost_in_row >= suspect_after_losses;
}

/// The step was lost even in a process of its own, so it or another such step may end whole
/// workers, as by exceeding a container's memory. A worker runs one of them at a time (U10).
[[nodiscard]] inline bool is_often_lost(const StepState& step) {
  return step.lost_in_row > suspect_after_losses;
}

/// Returns what `why` appends for a suspect, and nothing for other steps.
[[nodiscard]] std::string suspicion_in_words(const StepState& step);

[[nodiscard]] inline bool is_bad_input(OutcomeKind kind, const Error& error) {
  return kind == OutcomeKind::not_started && error.code == bad_input_code;
}

/// A step that is parked so goes on with a build that it has not tried (H3, U4).
[[nodiscard]] inline bool awaits_untried_build(const Parked& parked) {
  return parked.reason == ParkReason::workflow_changed ||
         (parked.reason == ParkReason::bad_input && parked.error.code != not_granted_code);
}

/// Says whether the pool offers this phase, in a version that the step's record and pin allow.
[[nodiscard]] bool can_run(const StepType& pool, Phase phase, const StepTypeSnapshot& recorded,
                           Pin pin);

struct PoolChoice {
  /// These are equally good. They point into the catalogue, and the youngest comes first.
  boost::container::small_vector<const StepType*, 2> here{};
  const StepType* elsewhere = nullptr;  // This one is as good, but only other hosts have it.
  bool passes_over_a_pool = false;      // Some other pool with workers is not to get the call.
  Rare<BarredWorkers> barred{};         // Each of those pools has a worker that is not among these.
  WorkerKey worker_elsewhere{};         // This is that worker of `elsewhere`, if any are barred.
  bool awaits_absent_worker = false;  // All present workers are barred, so no call may start (U21).
};

/// Chooses among the pools that have workers. The step's type must be one of workers.
[[nodiscard]] PoolChoice choose_pools(const JobState& job, StepIndex step,
                                      const Catalogue& catalogue);

/// Returns what `why` appends for a ready step that some workers must not get, or else nothing.
[[nodiscard]] std::string avoidance_in_words(const JobState& job, StepIndex step,
                                             const Catalogue& catalogue);

/// Returns the wait before the next call, if a pool or a busy step server has returned this one
/// without running it, or if a function's operation lacks its step type (H4).
[[nodiscard]] std::optional<Duration> wait_after_return(const StepState& step,
                                                        const Outcome& outcome, TimePoint now);

}  // namespace stepd::engine
