#include <utility>
#include <vector>

#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/job_state.hpp"

/// Builds the state to which a job's first entries are applied.
namespace stepd::engine {
namespace {

void link_successors(JobProgress& progress, const std::vector<StepDefinition>& steps) {
  progress.first_successor.assign(steps.size() + 1, 0);
  for (const StepDefinition& step : steps) {
    for (const StepIndex before : step.after) ++progress.first_successor[before + 1];
  }
  for (std::size_t index = 0; index < steps.size(); ++index) {
    progress.first_successor[index + 1] += progress.first_successor[index];
  }
  progress.successors.resize(progress.first_successor.back());
  std::vector<std::uint32_t> next(progress.first_successor.begin(),
                                  progress.first_successor.end() - 1);
  for (StepIndex index = 0; index < steps.size(); ++index) {
    for (const StepIndex before : steps[index].after) {
      progress.successors[next[before]++] = index;
    }
  }
}

}  // namespace

JobState fresh(JobId id, std::shared_ptr<const JobDefinition> definition) {
  JobState job;
  job.id = id;
  job.definition = std::move(definition);
  job.priority = job.definition->priority;
  job.past_pivot = job.definition->enclosure && job.definition->enclosure->past_pivot;
  if (job.definition->admission) job.gate = next_gate(*job.definition, std::nullopt);
  const std::vector<StepDefinition>& steps = job.definition->steps;
  job.steps.resize(steps.size());
  job.progress.open = static_cast<std::uint32_t>(steps.size());
  job.progress.predecessors_open.resize(steps.size());
  link_successors(job.progress, steps);
  for (StepIndex index = 0; index < steps.size(); ++index) {
    job.progress.predecessors_open[index] = static_cast<std::uint32_t>(steps[index].after.size());
    if (!steps[index].snapshot) job.progress.without_snapshot.insert(index);
    if (!steps[index].after.empty()) continue;
    job.steps[index].condition = Ready{};
    job.progress.active.insert(index);
  }
  return job;
}

}  // namespace stepd::engine
