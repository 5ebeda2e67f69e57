#pragma once

#include <string>
#include <string_view>

#include "host/rules/rules.hpp"

/// An operator can abandon a step whose call then succeeds (O1).
namespace stepd::engine {

inline constexpr std::string_view late_abandon_verb = "abandon_too_late";

/// Returns whether the job can still roll back if this step's abandoned call succeeds.
[[nodiscard]] inline bool abandon_beats_success(const JobState& job, StepIndex step) {
  return may_turn_back(job) && !job.definition->steps[step].pivot && !is_instance(job);
}

/// Otherwise this entry tells the journal and the job's log.
[[nodiscard]] inline Entry late_abandon_entry(StepIndex step) {
  return OperatorActed{.verb = std::string(late_abandon_verb),
                       .actor = "stepd",
                       .reason =
                           "the abandon came too late: the call has succeeded, and the job cannot "
                           "roll back from here",
                       .step = step};
}

}  // namespace stepd::engine
