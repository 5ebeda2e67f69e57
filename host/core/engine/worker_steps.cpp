#include "host/core/engine/worker_steps.hpp"

#include <algorithm>
#include <chrono>

#include "host/core/engine/builds.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/sick_workers.hpp"

namespace stepd::engine {
namespace {

constexpr Duration lines_checked_every = std::chrono::seconds(1);

/// Such a tenant has enough steps in memory to use its quota again at once (Q12).
bool has_steps_to_spare(const TenantLoad& tenant) {
  return tenant.is_at_quota() && tenant.worker_calls.waiting >= tenant.quota.calls_max;
}

bool avoids_worker(const PoolChoice& choice, const StepState& step) {
  return choice.barred && !choice.barred->keys.empty() && has_failed_on_worker(step);
}

}  // namespace

bool WorkerSteps::is_for_workers(const JobState& job, StepIndex step) const {
  const StepType* build = workers_.is_unused() ? nullptr : build_for(job, step, *host_.catalogue);
  return build != nullptr && build->is_of_workers();
}

const WorkerSlots::Type* WorkerSteps::first_type(const Acceptance& accepted) {
  if (workers_.is_unused() || accepted.derivation) return nullptr;
  const JobDefinition& job = *accepted.submission.definition;
  if (job.admission || job.transaction || job.deadline || job.message) return nullptr;
  const StepDefinition& first = job.steps.front();
  const auto is_first = [](const StepDefinition& step) { return step.after.empty(); };
  if (!is_first(first) || std::ranges::count_if(job.steps, is_first) != 1) return nullptr;
  const StepType* loaded = host_.catalogue->find(first.type);
  if (loaded == nullptr || !loaded->is_of_workers() || !first.condition.empty()) return nullptr;
  if (is_label_template(first.runs_on) || is_label_template(job.runs_on)) return nullptr;
  return workers_.find(first_backlog_key(job));
}

/// A step with a permit stays, because a grant makes its job due (Q3). So does one that a host
/// with another pool or worker would only hand back.
bool WorkerSteps::may_join_backlog(const ActiveJob& active,
                                   std::span<const StepIndex> steps) const {
  const JobState& job = active.state();
  const bool is_busy = active.has_queued() || calls_.has_alive(job.id) || !host_.moves.empty() ||
                       !active.near_bodies.empty() || active.permits.awaits_answer() ||
                       is_handed_over(active, host_) || has_conditions_left(job);
  return !is_busy && std::ranges::none_of(steps, [&](StepIndex step) {
    if (active.permits.find(step) != nullptr || is_suspect(job.steps[step])) return true;
    if (!host_.catalogue->has_other_hosts) return false;
    const PoolChoice choice = choose_pools(job, step, *host_.catalogue);
    return choice.passes_over_a_pool ||
           (active.worker_use.was_handed_over && avoids_worker(choice, job.steps[step]));
  });
}

void WorkerSteps::wait(ActiveJob& active, std::span<const StepIndex> steps) {
  const JobState& job = active.state();
  WorkerUse& use = active.worker_use;
  const auto has_place = [&](StepIndex step) {
    const WorkerSlots::Type& type = *workers_.find(backlog_key(job, step));
    if (use.keeps_place) return true;
    return !has_steps_to_spare(*active.tenant) &&
           workers_.has_room(type, job.calls != 0, host_.now.steady);
  };
  use.must_stay = !may_join_backlog(active, steps);
  use.is_in_backlog = !use.must_stay && std::ranges::none_of(steps, has_place);
  if (use.is_in_backlog) return;

  for (const StepIndex step : steps) {
    use.tickets.push_back(workers_.wait(demand_of(active, step), job.id, step));
  }
}

/// A step that must stay, or that cannot use every pool, holds up no backlog. One with a permit
/// does, from its request on, because otherwise the host would collect all permits of a limit.
WorkerSlots::Demand WorkerSteps::demand_of(ActiveJob& active, StepIndex step) {
  const JobState& job = active.state();
  WorkerSlots::Demand demand{
      .type = workers_.find(backlog_key(job, step)),
      .tenant = &active.tenant->worker_calls,
      .priority = tenants_.priority_of(job),
      .compensates = job.steps[step].phase == Phase::compensate,
      .may_go_ahead = !snapshot(job, step)->not_repeatable && !active.size.is_large(),
      .is_suspect = is_suspect(job.steps[step]),
      .is_often_lost = is_often_lost(job.steps[step]) && !snapshot(job, step)->is_function,
      .is_turn = snapshot(job, step)->is_function,
      .must_stay = active.worker_use.must_stay};
  if (!active.defers_permit(step) && !admissions_.may_call(active, step)) return demand;
  const PoolChoice choice = choose_pools(job, step, *host_.catalogue);
  for (const StepType* pool : choice.here) demand.pools.push_back(pool->module);
  if (choice.awaits_absent_worker) demand.pools.clear();
  if (choice.barred) demand.barred = choice.barred->keys;
  demand.avoids_worker = avoids_worker(choice, job.steps[step]);
  const bool is_apart = demand.must_stay || choice.passes_over_a_pool ||
                        (demand.avoids_worker && workers_.has_few_avoiding());
  demand.takes_room = !is_apart || active.permits.find(step) != nullptr || workers_.is_crowded();
  return demand;
}

void WorkerSteps::note_backlogs(const JobHead& head) {
  workers_.note_backlog(head.needs);
  for (const std::string& type : head.also_needs) workers_.note_backlog(type);
}

void WorkerSteps::watch_lines() {
  if (workers_.has_waiting() && !lines_check_at_)
    lines_check_at_ = host_.now.steady + lines_checked_every;
}

void WorkerSteps::fire_timer() {
  if (!lines_check_at_ || host_.now.steady < *lines_check_at_) return;
  lines_check_at_.reset();
  for (const auto& [id, step] : workers_.avoiding_steps()) {
    ActiveJob& active = *jobs_.find(id);
    while (may_end_avoidance(active.state(), step, host_.now.wall)) {
      active.write({AvoidanceEnded{step}}, host_.now.wall);
      jobs_.touch(active);
    }
  }
  for (const JobId id : workers_.stalled_jobs(host_.settings.shares_work, host_.now.steady)) {
    ActiveJob& active = *jobs_.find(id);
    jobs_.leave_worker_lines(active);
    active.worker_use.keeps_place = false;
    jobs_.touch(active);
  }
}

}  // namespace stepd::engine
