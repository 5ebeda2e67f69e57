#include <algorithm>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/step_bodies.hpp"

/// What the engine tells the metrics and an operator about its jobs and calls.
namespace stepd::engine {

std::map<std::string, Engine::StepsNow, std::less<>> Engine::steps_now() const {
  std::map<std::string, StepsNow, std::less<>> by_type;
  for (const auto& [id, active] : state_->jobs.all()) {
    const JobState& job = active->state();
    for (const StepIndex step : job.progress.active) {
      const StepCondition& condition = job.steps[step].condition;
      const bool ready = std::holds_alternative<Ready>(condition);
      const bool in_call =
          std::holds_alternative<Running>(condition) || std::holds_alternative<Stopping>(condition);
      if (!ready && !in_call) continue;
      StepsNow& steps = by_type[job.definition->steps[step].type];
      ++(ready ? steps.ready : steps.in_calls);
      if (ready && active->tenant->is_at_quota()) ++steps.over_quota;
      if (!ready || !active->is_queued(step) || active->tenant->is_at_quota()) continue;
      const auto* share = state_->cores.type(called_type(job, step), *state_->host.catalogue);
      if (share != nullptr && !share->has_room()) ++steps.for_cores;
    }
  }
  return by_type;
}

JobsInMemory Engine::jobs_in_memory() const {
  JobsInMemory found;
  found.ids.reserve(state_->jobs.all().size());
  for (const auto& [id, active] : state_->jobs.all()) {
    const JobState& job = active->state();
    found.ids.push_back(job.id);
    for (const StepIndex step : job.progress.active) {
      const StepState& state = job.steps[step];
      if (!std::holds_alternative<Ready>(state.condition) || active->permits.waits(step)) continue;
      if (obstacle(job, step, *state_->host.catalogue) != Obstacle::none) continue;
      const bool is_over_quota = active->tenant->is_at_quota() && !job.definition->is_own;
      auto& since = is_over_quota ? found.over_quota_since : found.waiting_since;
      since = std::min(state.ready_since, since.value_or(state.ready_since));
    }
  }
  std::ranges::sort(found.ids);
  return found;
}

CallsByTenant Engine::calls_by_tenant() const {
  CallsByTenant by_tenant;
  for (const auto& [name, tenant] : state_->tenants.all()) {
    const TenantCalls calls{.running = tenant.running(),
                            .waiting = tenant.calls.waiting() + tenant.worker_calls.waiting};
    if (calls != TenantCalls{}) by_tenant.emplace_hint(by_tenant.end(), name, calls);
  }
  return by_tenant;
}

OpenWorkerCalls Engine::open_worker_calls() const {
  const auto by_wall = [now = state_->host.now](SteadyPoint at) {
    return now.wall + (at - now.steady);
  };
  OpenWorkerCalls open;
  for (const auto& [job, calls] : state_->calls.by_job()) {
    for (const auto& [number, track] : calls) {
      if (!track.is_on_worker()) continue;
      std::optional<LeaseWait>& wait = open[{{job}, number}];
      if (const auto* detached = track.detached(); detached != nullptr && detached->until)
        wait = {by_wall(detached->since), by_wall(*detached->until), detached->is_of_host};
    }
  }
  return open;
}

}  // namespace stepd::engine
