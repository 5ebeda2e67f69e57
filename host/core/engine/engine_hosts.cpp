#include <utility>

#include "host/core/engine/engine_state.hpp"
#include "host/core/engine/source_calls.hpp"

/// The step types, the settings, the clock or the other hosts have changed (J8, N7, N9, N14).
namespace stepd::engine {

void Engine::State::on(CatalogueChanged& event) {
  const auto previous =
      std::exchange(host.catalogue, builds.with_absent_workers(std::move(event.catalogue)));
  builds.note_change(*previous);
  workers.set_catalogue(*host.catalogue);
  messages.subscribe_plugins();
  // What leaves memory just now is made due by the offer, once it has left.
  jobs.touch_all();
}

void Engine::State::on(SlotsChanged& event) { workers.set_slots(event.pools); }

void Engine::State::on(QuotasChanged& event) { quotas.replace(std::move(event.quotas)); }

void Engine::State::on(SubscriptionAsked& event) { messages.subscribe(event); }

/// Checked here as well as in the store, because the subscribers change before the commit. Only a
/// shared store knows whether another host came first; SettingsChanged tells the result (N14).
void Engine::State::on(DefinitionsAsked& event) {
  if (host.is_shared()) {
    for (const StoredDefinition& row : event.edit.rows) {
      auto policy = QueuesAndLimits{}.put(row, host.now.wall);
      if (policy) event.edit.policies.push_back(*std::move(policy));
    }
    output.post(event.reply, std::move(event.edit));
    return;
  }
  if (event.edit.revision != host.settings.definitions_revision + definition_edits) {
    output.effects.push_back(
        {.action = AnswerEvent{event.reply, {}, "the definitions have changed"}});
    return;
  }
  ++definition_edits;
  for (const StoredDefinition& row : event.edit.rows) {
    if (auto edit = admissions.put(row)) event.edit.policies.push_back(*std::move(edit));
  }
  for (const SubscriptionEdit& each : event.edit.subscriptions) messages.follow(each);
  output.post(event.reply, std::move(event.edit));
}

void Engine::State::on(SettingsChanged& event) {
  messages.replace(event.subscriptions);
  admissions.replace(event.queues_and_limits);
  output.requests.emplace_back(ConfirmSettings{event.revision});
}

/// A host that was alone has taken in a whole window of jobs. When another joins, it frees those
/// that only wait for a worker.
void Engine::State::on(HostsChanged& event) {
  const bool is_joined =
      !std::exchange(host.settings.shares_work, event.shares_work) && event.shares_work;
  const bool toggles_drain = std::exchange(host.draining, event.draining) != event.draining;
  window.note_store_grew();
  workers.doubt_backlogs();
  if (event.some_ended) admission_timer.note(host.now.wall, host.now);
  if (event.some_ended || toggles_drain) {
    messages.subscribe_plugins();
    // A host that did not count this one may have set jobs aside for its types, and then ended.
    builds.offer_all();
  }
  if (!toggles_drain && !is_joined) return;
  for (auto& [id, active] : jobs.all()) {
    if (active->leaving) continue;
    const bool is_surplus = is_joined && active->has_queued() && !calls.has_alive({id});
    active->is_surplus = active->is_surplus || is_surplus;
    if (toggles_drain || is_surplus) jobs.withdraw_steps(*active);
  }
}

void Engine::State::on(ShutdownAsked& event) {
  host.ending = true;
  for (auto& [id, active] : jobs.all()) {
    if (active->leaving) continue;
    HostEnding end{.spares_requests = event.spares_requests};
    for (const CallTable::Call& call : calls.of(active->state().id)) {
      if (call.track.outlasts_host()) end.kept.insert(call.number);
    }
    take(*active, end);
    if (owes_last_call(*active) || calls.last_lease_end(active->state().id)) jobs.touch(*active);
  }
}

bool Engine::State::heed_clock() {
  const Duration leap = host.leaps.look(host.now);
  if (leap == Duration::zero()) return false;
  output.requests.push_back(MoveWaits{leap});
  host.moves.push_back(leap);
  window.note_clock_leap(leap);
  if (leap < Duration::zero())
    admission_timer.note_clock_set_back(!admissions.semaphores().empty());
  return true;
}

/// What had to stay in memory meanwhile can be set aside now.
void Engine::State::on(WaitsMoved&) {
  host.moves.pop_front();
  window.note_store_grew();  // a claim before the move has told of due times that no longer hold
  if (host.moves.empty()) jobs.touch_all();
}

}  // namespace stepd::engine
