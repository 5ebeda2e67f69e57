#include <algorithm>
#include <iterator>
#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/step_bodies.hpp"

/// Jobs enter and leave memory here, within the bounds that `JobWindow` sets.
namespace stepd::engine {

ActiveJob& Engine::State::add_job(JobState job, JobSize size) {
  const JobId id = job.id;
  ids.pass(id);  // another host may have made it: its children and reruns get higher ids
  const auto [place, is_new] = jobs.emplace(id.value, std::make_unique<ActiveJob>(std::move(job)));
  assert_that(is_new, id, "a job is in a host's memory once");
  ActiveJob& active = *place->second;
  active.tenant = &tenants.add_job(active.state().definition->tenant);
  if (active.tenant->quota.calls_max != 0) ++arrivals[active.state().definition->tenant];
  active.size = size;
  window.add_job();
  weigh(active);
  return active;
}

void Engine::State::remove_job(ActiveJob& active) {
  const JobId id = active.state().id;
  timers.set(id, active.timer_set, std::nullopt);
  leave_worker_lines(active);
  window.set_outside(active, false);
  window.set_bytes(active, 0);
  workers.add_bytes(-active.counted.for_workers);
  // Only a turn frees the call that is reserved for its request.
  if (active.tenant->reserved != 0 && active.permits.awaits_answer())
    window.note_due(now.wall, now);
  tenants.remove_job(*active.tenant);
  note_body_left(active.state());
  window.remove_job(active);
  jobs.erase(id.value);
  if (loading.contains(id)) outdated.insert(id);
}

/// No job counts for more than a quarter of the window, so that none can close it alone (D13).
/// Slots bound the jobs that are in a call, so those are not counted: long calls of large jobs
/// would otherwise keep all other jobs out.
void Engine::State::weigh(ActiveJob& active) {
  std::size_t bytes = std::min(active.size.bytes(), window.bytes_max() / 4);
  const auto has_slot = [](const CallTable::Call& call) {
    return !call.track.is_over() && !call.track.quick;
  };
  // The bytes of a small job in the window never bind, which spares the lookup.
  const bool is_outside = active.worker_use.is_outside_window;
  const bool may_bind = is_outside || bytes > place_bytes / 4;
  if (may_bind && std::ranges::any_of(calls.of(active.state().id), has_slot)) bytes = 0;
  window.set_bytes(active, is_outside ? 0 : bytes);
  const std::size_t for_workers = is_outside ? bytes : 0;
  workers.add_bytes(for_workers - std::exchange(active.counted.for_workers, for_workers));
}

/// Jobs grow by their outputs, and verbs load them whether or not there is room. Only these jobs
/// go back to the store, so each claim of a job is followed by a call.
void Engine::State::relieve_window(ActiveJob& active) {
  if (!active.may_be_evicted || !window.is_overfull_for(*active.tenant)) return;
  const JobState& job = active.state();
  if (!active.has_queued() || active.leaving || !active.near_bodies.empty() ||
      job.definition->is_own || has_call_alive(job.id)) {
    return;
  }
  active.is_surplus = true;
  withdraw_steps(active);
}

/// Only a job for which a full window would have had no room is passed over. One that has begun
/// stays for its deadline.
void Engine::State::pass_over_if_stalled(ActiveJob& active) {
  const JobState& job = active.state();
  if (!settings.shares_work && !window.fills_usual_size()) return;
  const bool must_stay = active.has_queued() || has_call_alive(job.id) ||
                         !active.near_bodies.empty() || job.definition->is_own ||
                         (job.definition->deadline && job.calls != 0);
  if (must_stay || is_handed_over(active)) return;
  std::uint64_t target = 0;
  for (const StepIndex step : job.progress.active) {
    const bool is_ready = std::holds_alternative<Ready>(job.steps[step].condition) &&
                          !awaits_condition(job, step) && !active.permits.waits(step) &&
                          obstacle(job, step, *catalogue) == Obstacle::none;
    if (!is_ready || is_for_workers(job, step)) return;
    const std::string_view type = called_type(job, step);
    const std::uint64_t own = lane_plugin(type)->target;
    if (lanes.is_quick(type) || !stalled.contains(own) || (target != 0 && target != own)) return;
    target = own;
  }
  active.stalled_target = target;
  active.is_surplus = target != 0;
}

void Engine::State::ask_store() {
  if (!types_to_offer.empty()) {
    requests.emplace_back(OfferTypes{std::exchange(types_to_offer, {})});
    window.note_store_grew();
  }
  if (tenants.quotas()) claim_quota_backlog();
  claim_backlogs();
  if (ending || draining) return;
  std::optional<ClaimJobs> ask = window.next_claim(now.steady);
  if (!ask) return;
  ask->held = tenants.held();
  std::ranges::set_union(foreign_targets, worker_targets, std::back_inserter(ask->foreign_targets));
  for (const std::uint64_t target : stalled.targets()) {
    ask->foreign_targets.insert(std::ranges::lower_bound(ask->foreign_targets, target), target);
  }
  if (const auto& quotas = tenants.quotas()) {
    ask->quotas =
        std::make_shared<const ClaimQuotas>(ClaimQuotas{.quotas = quotas, .steps_per_call = 0});
  }
  requests.emplace_back(std::move(*ask));
}

void Engine::State::raise_fencing_token(Epoch token) {
  if (token == Epoch{}) return;
  assert_that(token >= fencing_token, {}, "the fencing token of a host never falls");
  fencing_token = token;
}

void Engine::State::on(JobsClaimed& event) {
  raise_fencing_token(event.fencing_token);
  if (event.is_of_backlogs) return take_backlogs(event);
  window.claimed(event, now, [this](LoadedJob&& job) { take_due_job(std::move(job)); });
}

}  // namespace stepd::engine
