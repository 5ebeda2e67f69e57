#pragma once

#include "host/core/rules/job_state.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {

/// A withdrawn build starts no new work, but it undoes what it did. That includes a cleanup that is
/// pinned to it, because no other build may run that, and the job could never settle (J8). The work
/// of a worker is on another machine, so its undo waits for a worker or a loaded build.
[[nodiscard]] inline bool may_use_withdrawn_build(const JobState& job, StepIndex step) {
  if (job.steps[step].phase != Phase::execute) return !is_pool_build(job.steps[step].bound_to);
  const StepTypeSnapshot* recorded = snapshot(job, step);
  return recorded != nullptr && recorded->build &&
         (cleans_up(*job.definition) || is_cleanup(*job.definition) || job.backward);
}

}  // namespace stepd::engine
