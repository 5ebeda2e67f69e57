#include "host/core/engine/job_size.hpp"

namespace stepd::engine {

JobSize::JobSize(const JobState& job, const LoadedJob& record)
    : JobSize(*job.definition, record.definition.size() + record.shared_values.view().size()) {
  std::size_t journal = 0;
  for (const StoredRow& row : record.rows) journal += row.entries.size();
  add_rows(job, journal);
}

void JobSize::measure(const JobState& job) {
  measured_ = 0;
  unmeasured_ = 0;
  for (const StepState& step : job.steps) {
    measured_ += step.args.view().size() + step.output.view().size() +
                 step.last_error.message.size() + step.last_error.details.view().size();
    if (step.letter) measured_ += step.letter->body.view().size();
    for (const EndedWait& wait : step.ended_waits) {
      if (wait.event) measured_ += wait.event->data.view().size();
    }
  }
  if (!job.deferred) return;
  for (const auto& [step, deferrals] : *job.deferred) {
    for (const DeferredStep& each : deferrals.waiting) measured_ += each.definition.size();
  }
}

}  // namespace stepd::engine
