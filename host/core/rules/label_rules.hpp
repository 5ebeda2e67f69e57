#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "host/core/rules/job_machine.hpp"
#include "model/worker_label.hpp"

/// Which label a step's worker must have, and what happens while none has it (U13).
namespace stepd::engine {

/// Returns the step's `runs_on`, resolved if it has been ready, or else that of its job.
[[nodiscard]] inline const text::JsonText& runs_on_of(const JobState& job, StepIndex step) {
  const text::JsonText& written = job.definition->steps[step].runs_on;
  if (!job.steps[step].runs_on.empty()) return job.steps[step].runs_on;
  return written.empty() ? job.definition->runs_on : written;
}

/// The result is empty if any worker may run the step.
[[nodiscard]] inline std::string_view label_of(const JobState& job, StepIndex step) {
  return label_in(runs_on_of(job, step));
}

[[nodiscard]] inline std::string backlog_key(const JobState& job, StepIndex step) {
  return backlog_key(job.definition->steps[step].type, label_of(job, step));
}

[[nodiscard]] inline std::string first_backlog_key(const JobDefinition& job) {
  const StepDefinition& first = job.steps.front();
  return backlog_key(first.type, label_in(first.runs_on.empty() ? job.runs_on : first.runs_on));
}

/// Records the labels of the ready steps whose `runs_on` is a template, or gives one such step up.
void resolve_labels(Entries& entries, const JobState& job, const Rulebook& rules);

/// Says whether the step is ready and needs a label that no worker of its type has.
[[nodiscard]] bool lacks_labelled_worker(const JobState& job, StepIndex step,
                                         const Catalogue& catalogue);

/// Returns when a ready undo or cleanup with a label asks for attention if it lacks its worker.
[[nodiscard]] std::optional<TimePoint> label_overdue_at(const JobState& job, StepIndex step);

}  // namespace stepd::engine
