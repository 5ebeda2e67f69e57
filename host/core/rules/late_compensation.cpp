#include "host/core/rules/late_compensation.hpp"

#include <algorithm>
#include <utility>

#include "host/core/definition/step_snapshot.hpp"
#include "host/core/rules/rules.hpp"
#include "model/flow.hpp"

namespace stepd::engine {
namespace {

bool offers_compensation(const StepDefinition& step, const Catalogue& catalogue) {
  if (step.is_finally || (step.snapshot && step.snapshot->build)) return false;
  if (!step.flow) {
    const StepType* type = catalogue.find(step.type);
    return type != nullptr && type->kind == StepKind::saga && !lacks_undo(step, step.args);
  }
  for (const JobDefinition* body : body_jobs(step)) {
    for (const StepDefinition& inner : body->steps) {
      if (offers_compensation(inner, catalogue)) return true;
    }
  }
  return false;
}

}  // namespace

void adopt_compensation(Entries& entries, const JobState& job, StepIndex step,
                        const StepType& build, const Rulebook& rules) {
  if (build.kind != StepKind::saga || known_snapshot(job, step).kind == StepKind::saga) return;
  const StepDefinition& definition = job.definition->steps[step];
  if (definition.flow && !offers_compensation(definition, rules.catalogue)) return;
  SnapshotCompleted entry{.step = step, .snapshot = known_snapshot(job, step)};
  entry.snapshot.kind = StepKind::saga;
  if (!definition.flow) {
    const StepTypeSnapshot today = snapshot_of(build, definition, rules.defaults, *job.definition);
    entry.snapshot.compensate_retry = today.compensate_retry;
    entry.snapshot.compensate_timeout = today.compensate_timeout;
    if (entry.snapshot.read_only != today.read_only) entry.snapshot.read_only.reset();
  }
  entries.emplace_back(std::move(entry));
}

void adopt_compensations_of_bodies(Entries& entries, const JobState& job, const Rulebook& rules) {
  // Once a compensation has begun, no later step may get one (C2).
  const auto has_begun = [&job](StepIndex step) {
    return job.steps[step].phase != Phase::execute &&
           !std::holds_alternative<Stopping>(job.steps[step].condition);
  };
  if (job.progress.turned_in_row != job.rows) return;
  if (std::ranges::any_of(job.progress.active, has_begun)) return;
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (job.definition->steps[step].flow && job.steps[step].effect == Effect::possible) {
      adopt_compensation(entries, job, step, flow_type(), rules);
    }
  }
}

void drop_empty_compensation(Entries& entries, const JobState& job, StepIndex step) {
  if (!lacks_undo(job.definition->steps[step], args_of(job, step))) return;
  SnapshotCompleted entry{.step = step, .snapshot = known_snapshot(job, step)};
  entry.snapshot.kind = StepKind::plain;
  entries.emplace_back(std::move(entry));
}

}  // namespace stepd::engine
