#pragma once

#include "host/core/rules/job_machine.hpp"

/// A race without a saga step has nothing to compensate, but its racers may hold events (E12). So
/// it gets one call in the phase `compensate`, which only returns them, and is then abandoned as
/// before. `StepState::abandoned` keeps that condition, and stays set so that this happens once.
namespace stepd::engine {

/// Makes such races ready for that call. All compensations of the job must be over.
void recall_abandoned_races(Entries& entries, const JobState& job);

[[nodiscard]] inline bool is_recalled_race(const StepState& step) {
  return step.phase == Phase::compensate && step.abandoned;
}

/// Returns `entry`, which ends a compensation, or for such a race the entry that abandons it again.
[[nodiscard]] StepMoved end_of_compensation(const JobState& job, StepMoved entry);

}  // namespace stepd::engine
