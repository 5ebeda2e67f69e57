#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/rules/body_rules.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/rules/why.hpp"
#include "model/verb.hpp"

/// What the engine does about a turn of a workflow function that the host has not recorded, and
/// about an effect that a function has taken for a timeout (H3, H4, H9).
namespace stepd::engine {

/// The build has not reached a recorded patch, and yields the turn to another build.
inline constexpr std::string_view patch_missed_code = "patch_missed";
/// Nobody offers the type of a new operation. The error's details name it as `step_type`.
inline constexpr std::string_view type_missing_code = "type_missing";
/// This is the code of the reason, and the code of the error with which a body that has succeeded
/// passes its flag to its parent.
inline constexpr std::string_view hidden_effect_code = "hidden_effect";
/// As the subject of AcceptedOnce, this stands for whichever arguments differ in that turn (H3).
inline constexpr std::string_view any_changed_arguments = "changed arguments";

[[nodiscard]] inline bool is_patch_missed(OutcomeKind kind, const Error& error) {
  return kind == OutcomeKind::not_started && error.code == patch_missed_code;
}

/// Updates which builds have refused or yielded the step's next call, and since when.
void note_unfit_build(JobState& job, const CallEnded& entry);

[[nodiscard]] bool has_yielded(const StepState& step, ModuleHash build);

/// Another build can take the running turn if that misses a patch. Each build yields only once.
[[nodiscard]] bool may_yield(const JobState& job, StepIndex step, const Catalogue& catalogue);

/// A worker's turn that misses a patch can be repeated later, in case that the pool with the patch
/// connects again. That has an end, however often workers come and go.
[[nodiscard]] bool may_linger(const StepState& step);

/// The build takes new jobs on some host. A turn never yields to a plugin that was replaced.
[[nodiscard]] bool is_deployed(const StepType& build, const Catalogue& catalogue);

/// Returns the step type for which a function waits before it repeats its turn.
[[nodiscard]] std::optional<std::string> missing_type_of(const StepState& step);

/// Returns the SDK's name for the changed arguments that the error reports, or nothing.
[[nodiscard]] std::string change_in(const Error& error);
/// Does the same for the error over which the step has parked.
[[nodiscard]] std::string parked_change(const StepState& step);
/// Returns "event NAME" if the last turn has failed on the type of that wait's event (H14).
[[nodiscard]] std::string mistyped_event(const StepState& step);
/// Returns the JSON list of the names that an operator has accepted, or an empty text.
[[nodiscard]] text::JsonText accepted_changes(const JobState& job, StepIndex step);

/// Returns whether the step is a function that will get another turn when a result arrives.
[[nodiscard]] bool is_between_turns(const JobState& job, StepIndex step);

[[nodiscard]] inline bool accepts_waiting_function(const JobState& job, StepIndex step,
                                                   const Verb& retry) {
  return retry.retry_mode == Verb::RetryMode::accept_arguments && is_between_turns(job, step) &&
         waits_for_bodies(job, step);
}

/// A body that has settled is not flagged, because nobody could end that flag.
[[nodiscard]] inline bool is_flagged_for_effect(const JobState& job) {
  return job.hidden_effect && !(job.settled && job.definition->enclosure);
}
[[nodiscard]] inline bool hides_effect(const JobState& job, StepIndex step) {
  return job.hidden_effect && job.hidden_effect->step == step;
}
/// The job must have a `hidden_effect`.
[[nodiscard]] Error hidden_effect_error(const JobState& job);
void add_hidden_effect(std::vector<Reason>& reasons, const JobState& job);

}  // namespace stepd::engine
