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
  check_subscriptions();
}

/// A host that was alone has taken in a whole window of jobs. When another joins, it frees those
/// that only wait for a worker.
void Engine::State::on(HostsChanged& event) {
  const bool is_joined =
      !std::exchange(settings.shares_work, event.shares_work) && event.shares_work;
  const bool toggles_drain = std::exchange(draining, event.draining) != event.draining;
  note_store_grew();
  workers.doubt_backlogs();
  if (event.some_ended) note_admission(now.wall);
  if (event.some_ended || toggles_drain) {
    subscribe_plugins();
    // A host that did not count this one may have set jobs aside for its types, and then ended.
    for (const auto& [name, type] : catalogue->types) offer_type(name);
    types_to_offer.emplace(quota_need);
  }
  if (!toggles_drain && !is_joined) return;
  for (auto& [id, active] : jobs) {
    if (active->leaving) continue;
    const bool is_surplus = is_joined && active->has_queued() && !has_call_alive({id});
    active->is_surplus = active->is_surplus || is_surplus;
    if (toggles_drain || is_surplus) withdraw_steps(*active);
  }
}

void Engine::State::withdraw_steps(ActiveJob& active) {
  if (active.has_queued()) lanes.take_back(active.state().id);
  active.unqueue_all();
  touch(active);
}

/// Short calls would leave workers idle during each claim, so some steps wait for them. None waits
/// behind long calls, because another host may have a free worker.
std::size_t Engine::State::steps_ahead() const {
  return std::min(settings.calls_max, turnover.count(now.steady)) / 2;
}

std::size_t Engine::State::room_beside_others() const {
  const std::size_t wanted = settings.calls_max + steps_ahead();
  const std::size_t load =
      lanes.taken_by_slow_calls() + lanes.waiting_for_slow_calls() + accepted_now;
  return wanted - std::min(wanted, load);
}

/// Jobs whose steps are quick, or that wait at once, occupy no worker, so claims grow for them.
/// Without room, only tenants with less than their share of the workers get jobs (Q8).
void Engine::State::claim_beside_others() {
  const std::size_t in_window = settings.window - std::min(settings.window, places());
  const std::size_t room = room_beside_others();
  const bool has_idle_workers = room > steps_ahead() + settings.calls_max / 2;
  if (!has_idle_workers) claim_factor = 1;
  const bool is_worth_a_claim = room > steps_ahead() / 2 && in_window > settings.window / 8;
  if (is_worth_a_claim) {
    claim_factor = is_behind && has_idle_workers ? std::min(2 * claim_factor, settings.window) : 1;
    claim_pending = true;
    may_lack_share = false;
    claim_limit = std::min(in_window, room * std::max<std::size_t>(1, claim_factor / 2));
    return claim({.limit = claim_limit});
  }
  is_behind = true;
  if (!may_lack_share || beyond_limit != 0 || places() >= 2 * settings.window) return;
  may_lack_share = false;
  beyond_limit = settings.calls_max;
  claim({.limit = beyond_limit, .held_max = share_beyond_window()});
}

}  // namespace stepd::engine
