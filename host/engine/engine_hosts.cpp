#include <algorithm>

#include "host/engine/engine_state.hpp"

/// One engine among several on a shared store: their common settings, draining, and how much work
/// it takes (N7, N9, N14).
namespace stepd::engine {

void Engine::State::on(SettingsChanged& event) {
  subscribers = {};
  for (const Subscription& each : event.subscriptions) subscribers.put(each);
  semaphores = {};
  for (const StoredDefinition& each : event.queues_and_limits) semaphores.put(each, {});
  requests.emplace_back(ConfirmSettings{event.revision});
}

void Engine::State::on(HostsChanged& event) {
  settings.shares_work = event.shares_work;
  note_store_grew();
  if (event.some_ended) {
    note_admission(now.wall);
    subscribe_plugins();
  }
  if (std::exchange(draining, event.draining) == event.draining) return;
  for (auto& [id, active] : jobs) {
    if (active->leaving) continue;
    lanes.take_back(active->state().id);
    active->unqueue_all();
    touch(*active);
  }
}

/// All workers are busy, and half as many steps wait for one.
std::size_t Engine::State::room_beside_others() const {
  const std::size_t wanted = settings.calls_max + settings.calls_max / 2;
  const std::size_t load =
      lanes.taken_by_slow_calls() + lanes.waiting_for_slow_calls() + accepted_now;
  return wanted - std::min(wanted, load);
}

/// Jobs whose steps are quick, or that wait at once, occupy no worker, so claims grow for them.
/// Without room, only tenants with less than their share of the workers get jobs (Q8).
void Engine::State::claim_beside_others() {
  const std::size_t in_window = settings.window - std::min(settings.window, jobs.size());
  const std::size_t room = room_beside_others();
  const bool has_idle_workers = room > settings.calls_max;
  if (!has_idle_workers) claim_factor = 1;
  const bool is_worth_a_claim = room > settings.calls_max / 4 && in_window > settings.window / 8;
  if (is_worth_a_claim) {
    claim_factor = is_behind && has_idle_workers ? std::min(2 * claim_factor, settings.window) : 1;
    claim_pending = true;
    may_lack_share = false;
    claim_limit = std::min(in_window, room * std::max<std::size_t>(1, claim_factor / 2));
    return claim({.limit = claim_limit});
  }
  is_behind = true;
  if (!may_lack_share || beyond_limit != 0 || jobs.size() >= 2 * settings.window) return;
  may_lack_share = false;
  beyond_limit = settings.calls_max;
  const std::size_t share = settings.calls_max / std::max<std::size_t>(2, tenants.with_jobs());
  claim({.limit = beyond_limit, .held_max = std::max<std::size_t>(1, share)});
}

}  // namespace stepd::engine
