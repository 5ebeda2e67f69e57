#include "host/core/rules/abandoned_race.hpp"

#include <algorithm>

#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"

namespace stepd::engine {
namespace {

bool contains_event_wait(const StepDefinition& step) {
  if (!step.flow) return step.type == event_step_type;
  return std::ranges::any_of(body_jobs(step), [](const JobDefinition* body) {
    return std::ranges::any_of(body->steps, contains_event_wait);
  });
}

}  // namespace

void recall_abandoned_races(Entries& entries, const JobState& job) {
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    const StepState& state = job.steps[step];
    if (state.children.spawned_in_row == 0 || state.effect != Effect::possible) continue;
    if (!std::holds_alternative<Abandoned>(state.condition) || state.abandoned) continue;
    const StepDefinition& definition = job.definition->steps[step];
    if (!definition.flow || branch_in(job, step).racers.empty()) continue;
    if (!contains_event_wait(definition)) continue;
    entries.emplace_back(
        StepMoved{.step = step, .phase = Phase::compensate, .effect = state.effect, .to = Ready{}});
  }
}

StepMoved end_of_compensation(const JobState& job, StepMoved entry) {
  const StepState& state = job.steps[entry.step];
  if (!state.abandoned) return entry;
  // A step that only waits before a `finally` has no compensation that a skip could omit (C8).
  if (state.phase == Phase::execute) return woken(job, entry.step);
  if (!is_recalled_race(state)) return entry;
  entry.phase = Phase::execute;
  entry.attempts = state.earlier[static_cast<std::size_t>(Phase::execute)].attempts;
  entry.to = *state.abandoned;
  return entry;
}

}  // namespace stepd::engine
