#include "host/executors/workers/call_placement.hpp"

#include <algorithm>
#include <tuple>

#include "host/executors/workers/call_table.hpp"
#include "model/worker_pool.hpp"

namespace stepd::workers {
namespace {

/// Quick calls take no room from the others, which the worker starts first.
bool has_room(Session& session, const engine::CallRequest& request) {
  if (!session.takes_calls() || session.channel.bytes() > unacknowledged_bytes_max) return false;
  if (session.channel.is_behind()) return false;
  if (request.is_suspect) {
    const std::size_t reserve = request.uses_turn_slot ? session.suspects_reserve() : 0;
    if (session.suspect_calls >= session.suspects_max() + reserve) return false;
    const auto is_often_lost = [](const auto& each) { return each.second->request->is_often_lost; };
    if (request.is_often_lost && std::ranges::any_of(session.calls, is_often_lost)) return false;
  }
  const Slots& slots = slots_for(request, session);
  if (slots.is_closed()) return false;
  if (request.quick) return slots.calls() < slots.capacity + engine::calls_ahead_max;
  return slots.long_calls < slots.capacity;
}

/// A worker whose slots all hold long calls would only return a quick one, so it comes last.
bool is_less_loaded(Session& left, Session& right, const engine::CallRequest& request) {
  const auto load = [&request](Session& one, Session& other) {
    const Slots& slots = slots_for(request, one);
    return std::tuple(slots.long_calls >= slots.capacity,
                      request.is_suspect && one.hello.isolated_slots == 0,
                      slots.calls() * slots_for(request, other).capacity, one.last_turn);
  };
  return load(left, right) < load(right, left);
}

}  // namespace

bool is_barred(const Session& session, const engine::CallRequest& request) {
  if (!request.barred) return false;
  return std::ranges::binary_search(request.barred->keys, session.key) ||
         (request.barred->spares_resting &&
          session.health->of(request.type) == engine::Health::resting);
}

std::uint64_t worker_of(const Session& session) { return std::hash<std::string>{}(session.id); }

/// A function prefers the worker that may have it in its cache, but does not wait for it (U9).
Session* session_for(const PreparedCall& call, const Pools& pools) {
  const engine::CallRequest& request = *call.request;
  const auto pool = pools.find(request.module);
  if (pool == pools.end()) return nullptr;
  const auto roster = std::ranges::find(pool->second.rosters, request.session_token, &Roster::sum);
  if (roster == pool->second.rosters.end()) return nullptr;
  Session* best = nullptr;
  for (Session* session : pool->second.sessions) {
    if (session->serial > roster->newest) continue;
    if (!has_room(*session, request) || is_barred(*session, request)) continue;
    const Slots& slots = slots_for(request, *session);
    if (call.turn && call.turn->last_worker() == worker_of(*session) &&
        slots.long_calls < slots.capacity) {
      return session;
    }
    if (best == nullptr || is_less_loaded(*session, *best, request)) best = session;
  }
  return best;
}

}  // namespace stepd::workers
