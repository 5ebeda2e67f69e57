#pragma once

#include <optional>
#include <string>

#include "host/core/rules/job_machine.hpp"
#include "host/core/rules/why.hpp"

/// A rollback does not abandon a workflow function at once. The step stays active until its
/// operations have stopped and its code has run its clean-up (H17):
///
///   turn back ─▶ check ─▶ turns ─▶ abandoned ─▶ compensate
///                  └─ its SDK has no clean-up ─▲
///
/// host/core/flow/functions/cancellation.hpp has the host's part.
namespace stepd::engine {

/// The step is a function whose clean-up is still to come, or under way.
[[nodiscard]] inline bool awaits_cleanup(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  return state.cleanup != CleanupStage::none && state.phase == Phase::execute && !state.abandoned &&
         job.progress.active.contains(step);
}

[[nodiscard]] inline bool runs_function_cleanup(const JobState& job, StepIndex step) {
  return job.steps[step].cleanup == CleanupStage::turns && awaits_cleanup(job, step);
}

/// The step is a function that gets its clean-up when a rollback stops it.
[[nodiscard]] bool may_clean_up(const JobState& job, StepIndex step);

/// Returns the entry with which such a step waits until its operations have stopped.
[[nodiscard]] StepMoved before_cleanup(const JobState& job, StepMoved entry);
/// Returns the entry that abandons the step for the cause of its job's rollback.
[[nodiscard]] StepMoved after_cleanup(const JobState& job, StepMoved entry);
/// Returns the flag for a clean-up that has failed with this error.
[[nodiscard]] HiddenEffect failed_cleanup(const JobState& job, StepIndex step, const Error& error);

/// Ends the clean-ups of a job whose cancel is forced.
void skip_cleanups(Entries& entries, const JobState& job);

/// Returns the reason of `why` for a job whose function runs its clean-up.
[[nodiscard]] std::optional<Reason> reason_of_cleanup(const JobState& job);

}  // namespace stepd::engine
