#include <algorithm>

#include "host/core/engine/bodies.hpp"
#include "host/core/engine/engine_state.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"

/// Steps start jobs (W3), and a body may start in memory (B5).
namespace stepd::engine {

void Engine::State::write_what_follows(ActiveJob& active) {
  while (true) {
    if (!active.ancestors.empty()) obey_ancestors(active, host);
    Entries next = follow(active.state(), host.rulebook(), active.condition_budget);
    if (next.empty()) return;
    // A deferred step is a body, and the jobs above a body go on when it settles (Q19).
    const bool needs_place =
        std::holds_alternative<DeferredStarted>(next.front()) ||
        (!active.ancestors.empty() && std::holds_alternative<Settled>(next.back()));
    if (needs_place && active.permits.is_vacant()) return;
    if (!std::holds_alternative<DeferredStarted>(next.front())) {
      active.write(std::move(next), host.now.wall);
      continue;
    }
    const StepIndex step = std::get<DeferredStarted>(next.front()).step;
    const std::vector<Spawn> deferred{next_deferred(active.state(), step)};
    tally_spawns(active, step, deferred.size());
    active.write(std::move(next), host.now.wall);
    spawn(active, step, deferred);
  }
}

/// Unless they start in memory, they are claimed like any other job.
void Engine::State::spawn(ActiveJob& active, StepIndex step, const std::vector<Spawn>& spawns) {
  for (const Spawn& spawn : spawns) {
    std::shared_ptr<const JobDefinition> definition;
    if (!spawn.undo) {
      definition =
          std::make_shared<const JobDefinition>(children.define(active.state(), step, spawn));
    }
    NewJob child = definition ? children.child_of(*definition, spawn)
                              : children.undo_of(active.state(), step, spawn);
    // The undo of a body belongs to the tree that undoes it, which may be another than its own.
    // So do the cleanup bodies of an undo, and all bodies inside them.
    if (child.outermost && (spawn.undo || is_cleanup_body(*spawn.definition) ||
                            cleans_up(*active.state().definition))) {
      child.outermost = active.ancestors.empty() ? active.state().id : active.ancestors.back().job;
    }
    // A deferred step may start after the bodies of this turn have been admitted.
    if (!definition || !definition->enclosure || !definition->enclosure->is_deferred) {
      start_in_memory(active, step, spawn, child);
    }
    if (child.claimed) {
      active.tallies.ensure().claimed.push_back(
          {.child = active.draft().children.size(), .definition = std::move(definition)});
    } else {
      window.note_store_grew();
    }
    active.draft().children.push_back(std::move(child));
  }
}

/// The limit sends a long or wide loop through the store, where it takes turns with other jobs
/// (Q8).
void Engine::State::start_in_memory(ActiveJob& parent, StepIndex step, const Spawn& spawn,
                                    NewJob& body) {
  constexpr std::uint32_t started_max = 16;
  if (spawn.undo || !body.outermost || spawn.definition->shares_values) return;
  if (spawn.definition->origin) return;  // Its first row has more than its submission (J16).
  if (body.permits || body.head.word != JobWord::queued) return;
  if (host.ending || is_handed_over(parent, host) || parent.near_bodies_started == started_max)
    return;
  if (!window.has_room_for_body(host.now.steady)) return;
  // Parents that stay for their bodies must leave most of the window's bytes to others (D13).
  jobs.weigh(parent);
  if (body.definition.size() > place_bytes || 2 * window.bytes() > window.bytes_max() ||
      workers.is_crowded())
    return;
  if (!quotas.has_room(body.tenant)) return;
  if (parent.tenant->quota.calls_max != 0) tenants.note_arrival(body.tenant);
  body.claimed = true;
  body.ancestors.push_back({parent.state().id, step});
  body.ancestors.insert(body.ancestors.end(), parent.ancestors.begin(), parent.ancestors.end());
  parent.near_bodies.push_back(body.id);
  ++parent.near_bodies_started;
  window.reserve_body();
  ++near_bodies_now;
}

}  // namespace stepd::engine
