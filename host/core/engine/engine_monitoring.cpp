#include <algorithm>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "model/tags.hpp"

/// What the engine does for the metrics, and for an operator who looks into an open breaker.
namespace stepd::engine {
namespace {

/// A body counts only if it is a named sub-workflow. A successful undo ends `compensated`, which
/// would read as a failure of its workflow.
bool is_counted(const JobState& job) {
  const JobDefinition& definition = *job.definition;
  if (definition.is_own || (definition.enclosure && !definition.workflow)) return false;
  return job.settled != SettledState::compensated || !undone_job(definition);
}

}  // namespace

void Engine::State::report_settled(const JobState& job, CommitEffect::On on) {
  if (!job.settled || !is_counted(job)) return;
  const std::optional<WorkflowLink>& workflow = job.definition->workflow;
  const std::size_t records = on == CommitEffect::On::submit ? submits.size() : changes.size();
  // A delayed job may be cancelled before its start time.
  const Duration took = std::max(job.last_at - job.begun_at, Duration::zero());
  effects.push_back(
      {on, records - 1, JobSettled{workflow ? workflow->name : std::string(), *job.settled, took}});
}

JobsInMemory Engine::jobs_in_memory() const {
  JobsInMemory found;
  found.ids.reserve(state_->jobs.size());
  for (const auto& [id, active] : state_->jobs) {
    const JobState& job = active->state();
    found.ids.push_back(job.id);
    for (const StepIndex step : job.progress.active) {
      const StepState& state = job.steps[step];
      if (!std::holds_alternative<Ready>(state.condition) || active->permits.waits(step)) continue;
      if (obstacle(job, step, *state_->catalogue) != Obstacle::none) continue;
      const bool is_over_quota = active->tenant->is_at_quota() && !job.definition->is_own;
      auto& since = is_over_quota ? found.over_quota_since : found.waiting_since;
      since = std::min(state.ready_since, since.value_or(state.ready_since));
    }
  }
  std::ranges::sort(found.ids);
  return found;
}

void Engine::State::on(TrialAsked& event) {
  postings.emplace_back(AdmissionsDue{.now = now.wall, .breakers = std::move(event.breakers)});
  effects.push_back({.action = AnswerEvent{event.reply, postings.size() - 1, {}}});
}

void Engine::State::tag_for_breakers(Change& change) const {
  for (const PermitUpdate& update : change.permits->updates) {
    const bool has_failed = update.health == CallHealth::failing && is_of_call(update.slot);
    if (!has_failed || !semaphores.has_breaker(update.owner.name)) continue;
    change.tags.push_back(breaker_tag({update.owner.name}));
    if (update.key) change.tags.push_back(breaker_tag({update.owner.name, update.key}));
  }
}

}  // namespace stepd::engine
