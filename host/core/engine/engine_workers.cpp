#include <algorithm>
#include <chrono>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/label_rules.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/sick_workers.hpp"

/// Steps on workers: which of them wait in memory and which in a backlog (U3).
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

void Engine::State::on(SlotsChanged& event) { workers.set_slots(event.pools); }

bool Engine::State::is_for_workers(const JobState& job, StepIndex step) const {
  const StepType* build = workers.is_unused() ? nullptr : build_for(job, step, *catalogue);
  return build != nullptr && build->is_of_workers();
}

/// A step's place depends only on its job, so the step can leave its line and join it again.
void Engine::State::leave_worker_lines(ActiveJob& active) {
  WorkerUse& use = active.worker_use;
  use.keeps_place = use.keeps_place || !use.tickets.empty();
  for (const WorkerSlots::Ticket& ticket : use.tickets) workers.withdraw(active.state().id, ticket);
  use.tickets.clear();
  use.is_in_backlog = false;
}

/// A step with a permit stays, because a grant makes its job due (Q3). So does one that a host
/// with another pool or worker would only hand back.
bool Engine::State::may_join_backlog(const ActiveJob& active,
                                     std::span<const StepIndex> steps) const {
  const JobState& job = active.state();
  const bool is_busy = active.has_queued() || has_call_alive(job.id) || !moves.empty() ||
                       !active.near_bodies.empty() || active.permits.awaits_answer() ||
                       is_handed_over(active) || has_conditions_left(job);
  return !is_busy && std::ranges::none_of(steps, [&](StepIndex step) {
    if (active.permits.find(step) != nullptr || is_suspect(job.steps[step])) return true;
    if (!catalogue->has_other_hosts) return false;
    const PoolChoice choice = choose_pools(job, step, *catalogue);
    return choice.passes_over_a_pool ||
           (active.worker_use.was_handed_over && avoids_worker(choice, job.steps[step]));
  });
}

void Engine::State::wait_for_workers(ActiveJob& active, std::span<const StepIndex> steps) {
  const JobState& job = active.state();
  WorkerUse& use = active.worker_use;
  const auto has_place = [&](StepIndex step) {
    const WorkerSlots::Type& type = *workers.find(backlog_key(job, step));
    if (use.keeps_place) return true;
    return !has_steps_to_spare(*active.tenant) &&
           workers.has_room(type, job.calls != 0, now.steady);
  };
  use.must_stay = !may_join_backlog(active, steps);
  use.is_in_backlog = !use.must_stay && std::ranges::none_of(steps, has_place);
  if (use.is_in_backlog) return;

  for (const StepIndex step : steps) {
    use.tickets.push_back(workers.wait(demand_of(active, step), job.id, step));
  }
}

/// A step that must stay, or that cannot use every pool, holds up no backlog. One with a permit
/// does, from its request on, because otherwise the host would collect all permits of a limit.
WorkerSlots::Demand Engine::State::demand_of(ActiveJob& active, StepIndex step) {
  const JobState& job = active.state();
  WorkerSlots::Demand demand{
      .type = workers.find(backlog_key(job, step)),
      .tenant = &active.tenant->worker_calls,
      .priority = priority_of(job),
      .compensates = job.steps[step].phase == Phase::compensate,
      .may_go_ahead = !snapshot(job, step)->not_repeatable && !active.size.is_large(),
      .is_suspect = is_suspect(job.steps[step]),
      .is_often_lost = is_often_lost(job.steps[step]) && !snapshot(job, step)->is_function,
      .is_turn = snapshot(job, step)->is_function,
      .must_stay = active.worker_use.must_stay};
  if (!active.defers_permit(step) && !may_call(active, step)) return demand;
  const PoolChoice choice = choose_pools(job, step, *catalogue);
  for (const StepType* pool : choice.here) demand.pools.push_back(pool->module);
  if (choice.awaits_absent_worker) demand.pools.clear();
  if (choice.barred) demand.barred = choice.barred->keys;
  demand.avoids_worker = avoids_worker(choice, job.steps[step]);
  const bool is_apart = demand.must_stay || choice.passes_over_a_pool ||
                        (demand.avoids_worker && workers.has_few_avoiding());
  demand.takes_room = !is_apart || active.permits.find(step) != nullptr || workers.is_crowded();
  return demand;
}

bool Engine::State::start_worker_calls() {
  bool has_progressed = false;
  while (const auto offer = workers.next()) {
    has_progressed = true;
    ActiveJob* active = find(offer->job);
    assert_that(active != nullptr, offer->job, "a job that waits for a slot is in memory");
    auto& tickets = active->worker_use.tickets;
    const auto ticket = std::ranges::find(tickets, offer->step, &WorkerSlots::Ticket::step);
    workers.withdraw(offer->job, *ticket);
    tickets.erase(ticket);
    touch(*active);
    if (!may_call(*active, offer->step)) continue;

    const PoolChoice choice = choose_pools(active->state(), offer->step, *catalogue);
    const auto pool = std::ranges::find(choice.here, offer->slot.pool, &StepType::module);
    assert_that(pool != choice.here.end(), offer->job,
                "a step waits only for pools that can run it");
    active->worker_use.was_handed_over = false;
    start_call(*active, offer->step, *pool, offer->slot, choice.barred);
  }
  if (workers.has_waiting() && !lines_check_at) lines_check_at = now.steady + lines_checked_every;
  return has_progressed;
}

/// Slots and reserves bound these jobs, so the window need not. A parent that stays in memory for
/// its bodies follows them.
void Engine::State::update_window(ActiveJob& active) {
  const WorkerUse& use = active.worker_use;
  const bool is_excess = use.must_stay && workers.is_crowded();
  bool uses_workers = (!use.tickets.empty() && !is_excess) || !active.near_bodies.empty();
  bool uses_host = active.has_queued();
  for (const CallTable::Call& call : calls.of(active.state().id)) {
    if (!call.track.is_over()) (call.track.is_on_worker() ? uses_workers : uses_host) = true;
  }
  for (const JobId id : active.near_bodies) {
    const ActiveJob* body = find(id);
    uses_host = uses_host || body == nullptr || !body->worker_use.is_outside_window;
  }
  if (!window.set_outside(active, uses_workers && !uses_host)) return;
  weigh(active);
  const std::optional<ParentLink>& link = active.state().definition->parent;
  if (ActiveJob* parent = link ? find(link->job) : nullptr) update_window(*parent);
}

/// Returns the type of the job's only first step, if a worker's slot is all that the job will wait
/// for. Such a job can join the backlog without being loaded.
const WorkerSlots::Type* Engine::State::first_worker_type(const Acceptance& accepted) {
  if (workers.is_unused() || accepted.derivation) return nullptr;
  const JobDefinition& job = *accepted.submission.definition;
  if (job.admission || job.transaction || job.deadline || job.message) return nullptr;
  const StepDefinition& first = job.steps.front();
  const auto is_first = [](const StepDefinition& step) { return step.after.empty(); };
  if (!is_first(first) || std::ranges::count_if(job.steps, is_first) != 1) return nullptr;
  const StepType* loaded = catalogue->find(first.type);
  if (loaded == nullptr || !loaded->is_of_workers() || !first.condition.empty()) return nullptr;
  if (is_label_template(first.runs_on) || is_label_template(job.runs_on)) return nullptr;
  return workers.find(first_backlog_key(job));
}

/// A job on disk gets no timer, so its due time brings it back to be looked at (U13).
void Engine::State::watch_labelled_undos(const JobState& job, JobHead& head) const {
  for (const StepIndex step : job.progress.active) {
    const auto overdue_at = label_overdue_at(job, step);
    if (!overdue_at) continue;
    const bool is_overdue = *overdue_at <= now.wall;
    if (is_overdue && lacks_labelled_worker(job, step, *catalogue)) {
      head.attention = true;
    } else if (!head.due) {
      head.due = is_overdue ? now.wall + unfit_attention_after : *overdue_at;
    }
  }
}

void Engine::State::note_backlogs(const JobHead& head) {
  workers.note_backlog(head.needs);
  for (const std::string& type : head.also_needs) workers.note_backlog(type);
}

void Engine::State::claim_backlogs() {
  if (workers.is_unused() || ending || draining) return;
  ClaimJobs ask{.backlogs = workers.plan_claim(now.steady)};
  if (ask.backlogs.empty()) return;
  for (const BacklogRoom& room : ask.backlogs) ask.limit += room.jobs;
  ask.held = tenants.held_on_workers();
  ask.quotas = backlog_quotas = quotas_for_claim();
  requests.emplace_back(std::move(ask));
}

void Engine::State::take_backlogs(JobsClaimed& event) {
  if (take_quota_backlog(event)) return;
  workers.claimed(event);
  if (const auto asked = std::exchange(backlog_quotas, nullptr)) note_quota_backlogs(*asked, event);
  for (LoadedJob& job : event.jobs) {
    const JobId id = job.id;
    take_in(std::move(job));
    if (ActiveJob* active = find(id)) active->worker_use.keeps_place = true;
  }
}

void Engine::State::fire_worker_timers() {
  if (const auto due = absent_workers.due(); due && *due <= now.steady) {
    CatalogueChanged again{absent_workers.offered()};
    on(again);
  }
  if (!lines_check_at || now.steady < *lines_check_at) return;
  lines_check_at.reset();
  for (const auto& [id, step] : workers.avoiding_steps()) {
    ActiveJob& active = *find(id);
    while (may_end_avoidance(active.state(), step, now.wall)) {
      active.write({AvoidanceEnded{step}}, now.wall);
      touch(active);
    }
  }
  for (const JobId id : workers.stalled_jobs(settings.shares_work, now.steady)) {
    ActiveJob& active = *find(id);
    leave_worker_lines(active);
    active.worker_use.keeps_place = false;
    touch(active);
  }
}

}  // namespace stepd::engine
