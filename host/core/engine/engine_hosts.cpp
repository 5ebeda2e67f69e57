#include <utility>

#include "host/core/engine/engine_state.hpp"

/// One engine among several on a shared store: their common settings, and draining (N7, N9, N14).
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
  window.note_store_grew();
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

}  // namespace stepd::engine
