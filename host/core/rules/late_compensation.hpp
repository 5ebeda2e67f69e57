#pragma once

#include "host/core/rules/job_machine.hpp"

/// A deploy may give a step type a compensation after a job was accepted without one (C9).
namespace stepd::engine {

/// Makes a plain step a saga step if the build that is about to execute it has a compensation. A
/// step with control flow becomes one if a step in its bodies would.
void adopt_compensation(Entries& entries, const JobState& job, StepIndex step,
                        const StepType& build, const Rulebook& rules);

/// Does the same for the unfinished steps with control flow of a job that has just turned back.
void adopt_compensations_of_bodies(Entries& entries, const JobState& job, const Rulebook& rules);

/// A step without `undo` becomes a plain step when it succeeds, so that its effect stands (C10).
void drop_empty_compensation(Entries& entries, const JobState& job, StepIndex step);

}  // namespace stepd::engine
