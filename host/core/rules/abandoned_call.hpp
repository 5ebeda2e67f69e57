#pragma once

#include "host/core/rules/rules.hpp"

/// An operator can abandon a step whose call then succeeds (O1).
namespace stepd::engine {

/// Returns whether the job can still roll back if this step's abandoned call succeeds.
[[nodiscard]] inline bool abandon_beats_success(const JobState& job, StepIndex step) {
  return may_turn_back(job) && !job.definition->steps[step].pivot && !is_instance(job);
}

}  // namespace stepd::engine
