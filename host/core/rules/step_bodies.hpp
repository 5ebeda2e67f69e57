#pragma once

#include <string_view>

#include "host/core/rules/job_state.hpp"
#include "model/flow.hpp"

/// Three kinds of step have bodies: one with control flow (F7), a workflow function (H1), and one
/// whose compensation is a body (G1).
namespace stepd::engine {

/// A function reports with this code that it does not fit its history (H3).
inline constexpr std::string_view workflow_changed_code = "workflow_changed";
/// A body that its parent's step has discarded is cancelled with this code (G3).
inline constexpr std::string_view not_needed_code = "not_needed";

[[nodiscard]] inline bool is_workflow_changed(OutcomeKind kind, const Error& error) {
  return kind == OutcomeKind::retry && error.code == workflow_changed_code;
}

/// A function's operations are numbered and named like the iterations of this loop.
inline const Branch& operations_branch() {
  static const Branch branch{.for_each = ForEach{}};
  return branch;
}

[[nodiscard]] inline bool is_function(const JobState& job, StepIndex step) {
  const StepTypeSnapshot* type = snapshot(job, step);
  return type != nullptr && type->is_function;
}

/// The step is being compensated by a body of its own, or has been.
[[nodiscard]] inline bool runs_cleanup(const JobState& job, StepIndex step) {
  return job.steps[step].phase == Phase::compensate && job.definition->steps[step].compensation;
}

[[nodiscard]] inline bool is_cleanup(const JobDefinition& job) {
  return job.enclosure && job.enclosure->is_cleanup;
}

/// The job is a cleanup body that only goes forward. An operation of a function's clean-up is not
/// undone either, but it can fail, time out and be cancelled as any operation can (H17).
[[nodiscard]] inline bool is_cleanup_body(const JobDefinition& job) {
  return job.enclosure && job.enclosure->is_cleanup && !job.enclosure->turn;
}

/// The job is a cleanup body, or runs inside one.
[[nodiscard]] inline bool cleans_up(const JobDefinition& job) {
  return job.enclosure && (is_cleanup_body(job) || job.enclosure->is_in_cleanup);
}

/// The job's deadline is the `timeout` of the step that runs it (G4).
[[nodiscard]] inline bool has_timeout(const JobDefinition& job) {
  return job.enclosure && job.enclosure->times_out;
}

[[nodiscard]] inline bool has_inherited_timeout(const JobDefinition& job) {
  return job.enclosure && job.enclosure->inherits_timeout;
}

/// The children of the step's present phase are bodies.
[[nodiscard]] inline bool has_bodies(const JobState& job, StepIndex step) {
  return job.definition->steps[step].flow || is_function(job, step) || runs_cleanup(job, step);
}

[[nodiscard]] inline bool has_any_bodies(const JobState& job) {
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (has_bodies(job, step)) return true;
  }
  return false;
}

/// The calls of the step's present phase are those of stepd.flow.
[[nodiscard]] inline bool is_run_by_host(const JobState& job, StepIndex step) {
  if (job.definition->steps[step].flow || job.steps[step].has_returned) return true;
  if (job.steps[step].overtime == Overtime::check) return true;
  if (job.steps[step].cleanup == CleanupStage::check) return true;
  return job.steps[step].phase == Phase::compensate && has_bodies(job, step);
}

/// The type that the calls of the step's present phase are counted under.
[[nodiscard]] inline std::string_view called_type(const JobState& job, StepIndex step) {
  return is_run_by_host(job, step) ? flow_step_type : job.definition->steps[step].type;
}

/// Returns what the step runs. The step must have bodies, and `chosen` is its `branch_of`.
[[nodiscard]] inline const Branch& branch_in(const StepDefinition& step, std::uint32_t chosen) {
  if (step.flow) return step.flow->branches[chosen];
  return step.compensation ? step.compensation->branches.front() : operations_branch();
}
[[nodiscard]] inline const Branch& branch_in(const JobState& job, StepIndex step) {
  return branch_in(job.definition->steps[step], branch_of(job, step));
}

}  // namespace stepd::engine
