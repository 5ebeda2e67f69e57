#include "host/executors/workers/pool_slots.hpp"

#include <algorithm>

namespace stepd::workers {
namespace {

/// Calls that ignore `stop` keep their slots while a fresh process offers new ones.
constexpr std::size_t capacity_factor_max = 4;
/// A call of an older roster is returned, and starts again.
constexpr std::size_t rosters_max = 1024;

std::size_t capacity_within(const Slots& slots, std::optional<std::int64_t> told) {
  if (!told) return slots.announced;
  return std::min(static_cast<std::size_t>(*told), capacity_factor_max * slots.announced);
}

engine::PoolSlots sum_of_slots(engine::ModuleHash build, const Pool& pool, bool is_for_turns) {
  engine::PoolSlots sum{.pool = build, .suspects_max = 0, .is_for_turns = is_for_turns};
  sum.roster = pool.rosters.front().sum;
  for (const Session* session : pool.sessions) {
    const Slots& slots = is_for_turns ? session->turns : session->steps;
    if (session->takes_calls() && !slots.is_closed()) {
      ++sum.workers;
      if (session->hello.has_call_leases) sum.has_call_leases = true;
      sum.slots += slots.capacity;
      if (session->health->is_watched() && !is_for_turns && pool.sessions.size() > 1)
        sum.watched.push_back({session->key, slots.capacity, slots.long_calls, slots.quick_calls});
      sum.suspects_max +=
          session->suspects_max() + (is_for_turns ? session->suspects_reserve() : 0);
    } else {
      sum.detached_calls += slots.long_calls;
      sum.detached_quick_calls += slots.quick_calls;
      sum.suspects_max += session->suspect_calls;
    }
  }
  std::ranges::sort(sum.watched);
  return sum;
}

}  // namespace

void set_capacity(Session& session, const Message& capacity) {
  session.steps.capacity = capacity_within(session.steps, capacity.integer("slots"));
  session.turns.capacity = capacity_within(session.turns, capacity.integer("turn_slots"));
}

void update_roster(Pool& pool) {
  Roster roster;
  for (const Session* session : pool.sessions) {
    if (session->stage != Stage::working) continue;
    roster = {roster.sum + session->share, std::max(roster.newest, session->serial)};
  }
  if (!pool.rosters.empty() && pool.rosters.front() == roster) return;
  pool.rosters.push_front(roster);
  if (pool.rosters.size() > rosters_max) pool.rosters.pop_back();
}

std::vector<engine::PoolSlots> slots_of(engine::ModuleHash build, const Pool& pool) {
  if (pool.sessions.empty()) return {};
  std::vector<engine::PoolSlots> slots{sum_of_slots(build, pool, false)};
  const auto has_turn_slots = [](const Session* session) {
    return session->takes_calls() && session->turns.announced != 0;
  };
  if (std::ranges::any_of(pool.sessions, has_turn_slots))
    slots.push_back(sum_of_slots(build, pool, true));
  return slots;
}

}  // namespace stepd::workers
