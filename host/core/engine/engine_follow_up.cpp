#include <algorithm>
#include <utility>
#include <vector>

#include "host/core/engine/early_timers.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/source_calls.hpp"
#include "host/core/engine/spare_slots.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/failure_message.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/function_instance.hpp"

/// Timers fire, and each touched job is decided until its ready steps wait for slots.
namespace stepd::engine {
namespace {

/// The job's check-back comes to its turn later.
void postpone_check(ActiveJob& active, Duration wait, TimePoint now) {
  const JobState& job = active.state();
  const std::optional<StepIndex> found = transaction_of(*job.definition);
  const auto& transaction = job.definition->transaction;
  if (!found || !transaction) {
    return fail_assertion(job.id, "only a transaction is checked", std::source_location::current());
  }
  const StepIndex step = *found;
  const auto* asked = std::get_if<Retrying>(&job.steps[step].condition);
  if (wait == Duration::zero()) {
    constexpr Duration least = std::chrono::seconds(5);
    constexpr Duration most = std::chrono::minutes(5);
    const Duration before = asked ? asked->due.span : transaction->check_after;
    wait = std::clamp(before * 2, least, most);
  }
  const Due due{now + wait, wait};
  const StepCondition until = asked ? StepCondition(Retrying{due}) : Suspended{{.due = due}};
  active.write({moved(job, step, until)}, now);
}

}  // namespace

void Engine::State::fire_timers(bool clock_leapt) {
  std::vector<JobId> due = jobs.timers().until(host.now.steady);
  if (clock_leapt) {
    due.clear();
    for (const auto& [id, active] : jobs.all()) due.push_back({id});
  }
  for (const JobId id : due) {
    ActiveJob* active = jobs.find(id);
    if (!active) continue;
    if (active->leaving) {
      jobs.note_timer(*active);  // Otherwise the timer would stay due until the job's commit.
      continue;
    }
    const TimePassed passed = active->over(host.now);
    const bool is_to_check = is_prepared(active->state()) && !passed.steps.empty();
    const auto& transaction = active->state().definition->transaction;
    const auto wait = is_to_check && transaction
                          ? checks.wait_of(id, transaction->database, host.now.steady)
                          : std::nullopt;
    if (wait) {
      postpone_check(*active, *wait, host.now.wall);
    } else if (!passed.start || !admissions.withdraw_firing(*active)) {
      take(*active, passed);
    }
    active->reset_timers(host.now, host.leaps, clock_leapt);
    jobs.touch(*active);
  }
  window.fire_timer(host.now);
}

void Engine::State::fire_feature_timers() {
  while (auto lost = detached_calls.next_lost()) on(*lost);
  detached_calls.end_due_reservations();
  if (const auto due = builds.absent_workers().due(); due && *due <= host.now.steady) {
    CatalogueChanged again{builds.absent_workers().offered()};
    on(again);
  }
  worker_steps.fire_timer();
  if (const auto due = messages.wake_at(); due && *due <= host.now.steady)
    messages.subscribe_plugins();
}

void Engine::State::follow_up(ActiveJob& active) {
  jobs.leave_worker_lines(active);
  if (active.leaving || calls.is_held(active.state().id)) return;
  write_what_follows(active);
  const auto fire = [&](const std::optional<TimePassed>& passed) {
    if (!passed) return;
    take(active, *passed);
    write_what_follows(active);
  };
  const JobDefinition& definition = *active.state().definition;
  if (definition.deadline) fire(missed_deadline(active, host.now, host.leaps));
  if (definition.admission) fire(needless_request_waits(active.state(), admissions.semaphores()));
  if (!active.permits.empty()) {
    admissions.return_permits(active);
    if (active.permits.is_granted(order_slot)) active.permits.use(order_slot);
  }
  if (active.state().gate) pass_gates(active);
  if (is_request(definition)) admissions.ask_for_instance(active);
  if (definition.admission) {
    if (active.permits.end_vacancy()) write_what_follows(active);
    admissions.vacate_or_return(active);
  }
  if (builds.has_foreign_targets() || active.hand_over) builds.plan_hand_over(active);
  if (active.worker_use.reserved_until != SteadyPoint{} && !calls.has_detached(active.state().id))
    detached_calls.end_reservation(active);
  if (host.ending && calls.last_lease_end(active.state().id) &&
      !std::exchange(active.is_surplus, true))
    jobs.withdraw_steps(active);
  if ((is_source(active.state()) && call_source(active)) || host.ending || host.draining) return;
  if (calls.has_unrecorded(active.state().id) || active.permits.is_vacant()) return;
  if (admissions.semaphores().has_damaged_limit()) admissions.park_at_damaged_limits(active);
  if (active.is_over_quota && join_quota_backlog(active)) return;
  if (!stalled.empty()) pass_over_if_stalled(active);
  queue_ready_steps(active);
}

void Engine::State::queue_ready_steps(ActiveJob& active) {
  boost::container::small_vector<StepIndex, 4> for_workers;
  for (const StepIndex step : active.state().progress.active) {
    const StepState& state = active.state().steps[step];
    if (!std::holds_alternative<Ready>(state.condition) || active.is_queued(step)) continue;
    if (awaits_condition(active.state(), step)) continue;
    const Obstacle found = obstacle(active.state(), step, *host.catalogue);
    if (found == Obstacle::elsewhere && !active.hand_over) builds.plan_hand_over(active);
    if (found != Obstacle::none || !is_called_here(active, step, host)) continue;
    if (worker_steps.is_for_workers(active.state(), step)) {
      if (!active.permits.waits(step)) for_workers.push_back(step);
      continue;
    }
    if (!active.defers_permit(step) && !admissions.may_call(active, step)) continue;
    active.queue(step);
    const std::string_view type = called_type(active.state(), step);
    const bool quick =
        !active.size.is_large() && !is_source(active.state()) && lanes.is_quick(type);
    Duration waits_since = host.now.steady.time_since_epoch();
    if (active.tenant->quota.calls_max != 0 && active.permits.is_granted(step)) {
      // It has had its turn under the quota, and would lose the permit to later steps (Q12).
      waits_since -= std::max(host.now.wall - state.ready_since, Duration::zero()) + Duration(1);
    }
    lanes.wait(active.tenant->lane_share(active.state().definition->is_own), quick,
               {active.state().id, step},
               {.first = state.phase == Phase::compensate,
                .since = TimePoint(waits_since),
                .priority = tenants.priority_of(active.state()),
                .plugin = quick ? nullptr : lane_plugin(type, lanes, host),
                .cores = quick ? nullptr : cores.type(type, *host.catalogue)});
  }
  if (!for_workers.empty()) worker_steps.wait(active, {for_workers.data(), for_workers.size()});
}

void Engine::State::pass_gates(ActiveJob& active) {
  const JobState& job = active.state();
  while (job.gate) {
    const Gate gate = *job.gate;
    const auto step = step_at_gate(job);
    if (!step || (gate == Gate::start_time && !job.backward)) return;
    Entries entries{Admitted{gate}};
    if (const auto* known = active.permits.find(slot_at(gate))) {
      if (known->permit.state != PermitState::granted) return;
      // The permit stays unused, or jobs that a rate has spread would start together (Q4).
      if (active.is_over_quota && worker_steps.may_join_backlog(active, {})) return;
      entries = {Admitted{gate, known->permit.key}};
      active.permits.use(slot_at(gate));
    } else if (gate != Gate::start_time) {
      Admissions::GateAnswer answer = admissions.ask_at_gate(job);
      if (auto* request = std::get_if<PermitRequest>(&answer)) {
        request->is_late = true;
        return active.permits.request(std::move(*request));
      }
      auto* error = std::get_if<Error>(&answer);
      entries = error != nullptr ? refuse_at_gate(job, *step, std::move(*error))
                                 : Entries{std::get<Admitted>(std::move(answer))};
    }
    active.write(std::move(entries), host.now.wall);
    write_what_follows(active);
  }
}

/// Returns whether the job is set aside. One with a limit's grant first tries to start its call.
bool Engine::State::join_quota_backlog(ActiveJob& active) {
  const JobState& job = active.state();
  bool needs_call =
      active.permits.is_granted(queue_slot) || active.permits.is_granted(schedule_slot);
  bool has_permit = false;
  std::vector<StepIndex> for_workers;
  for (const StepIndex step : job.progress.active) {
    if (!std::holds_alternative<Ready>(job.steps[step].condition) || active.permits.waits(step) ||
        obstacle(job, step, *host.catalogue) != Obstacle::none) {
      continue;
    }
    needs_call = true;
    has_permit = has_permit || active.permits.find(step) != nullptr;
    if (worker_steps.is_for_workers(job, step)) for_workers.push_back(step);
  }
  if (!needs_call) return false;
  active.is_over_quota = !has_permit && worker_steps.may_join_backlog(active, for_workers);
  active.worker_use.is_in_backlog = active.is_over_quota;
  return active.is_over_quota;
}

/// Only a job for which a full window would have had no room is passed over. One that has begun
/// stays for its deadline.
void Engine::State::pass_over_if_stalled(ActiveJob& active) {
  const JobState& job = active.state();
  if (!host.settings.shares_work && !window.fills_usual_size()) return;
  const bool must_stay = active.has_queued() || calls.has_alive(job.id) ||
                         !active.near_bodies.empty() || job.definition->is_own ||
                         (job.definition->deadline && job.calls != 0);
  if (must_stay || is_handed_over(active, host)) return;
  std::uint64_t target = 0;
  for (const StepIndex step : job.progress.active) {
    const bool is_ready = std::holds_alternative<Ready>(job.steps[step].condition) &&
                          !awaits_condition(job, step) && !active.permits.waits(step) &&
                          obstacle(job, step, *host.catalogue) == Obstacle::none;
    if (!is_ready || worker_steps.is_for_workers(job, step)) return;
    const std::string_view type = called_type(job, step);
    const std::uint64_t own = lane_plugin(type, lanes, host)->target;
    if (lanes.is_quick(type) || !stalled.contains(own) || (target != 0 && target != own)) return;
    target = own;
  }
  active.stalled_target = target;
  active.is_surplus = target != 0;
}

}  // namespace stepd::engine
