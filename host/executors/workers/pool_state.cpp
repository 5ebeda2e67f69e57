#include "host/executors/workers/pool_state.hpp"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

namespace stepd::workers {

bool refresh(Pool& pool) {
  const auto before = std::pair(pool.state, pool.since);
  engine::TimePoint oldest = engine::TimePoint::max();
  for (const Session* session : pool.sessions) {
    if (session->takes_calls())
      oldest = std::min(oldest, session->connected_at - session->hello.age);
  }
  const bool is_serving = oldest != engine::TimePoint::max();
  if (is_serving && (pool.state != engine::PoolState::serving || oldest < pool.since)) {
    pool.since = oldest;
  }
  if (pool.since == engine::TimePoint{} && !pool.sessions.empty())
    pool.since = pool.sessions.front()->connected_at;
  pool.state = is_serving ? engine::PoolState::serving : engine::PoolState::vacant;
  return before != std::pair(pool.state, pool.since);
}

bool refresh_members(Pool& pool) {
  std::map<engine::WorkerKey, const WorkerHealth*> workers;
  for (const Session* session : pool.sessions) {
    if (session->takes_calls()) workers.emplace(session->key, session->health.get());
  }
  bool has_changed = false;
  for (engine::StepType& type : pool.types) {
    std::vector<engine::PoolMember> members;
    members.reserve(workers.size());
    for (const auto& [key, health] : workers) members.push_back({key, health->of(type.name)});
    has_changed = has_changed || members != type.workers.members;
    type.workers.members = std::move(members);
  }
  return has_changed;
}

std::shared_ptr<WorkerHealth> health_in(const Pool& pool, engine::WorkerKey worker) {
  const auto namesake = std::ranges::find(pool.sessions, worker, &Session::key);
  return namesake == pool.sessions.end() ? std::make_shared<WorkerHealth>() : (*namesake)->health;
}

bool drop_replaced_types(Pool& pool, const engine::Catalogue& catalogue) {
  const auto is_replaced = [&catalogue](const engine::StepType& type) {
    const engine::StepType* leading = catalogue.find(type.name);
    return leading != nullptr && leading->pool == engine::PoolState::serving &&
           leading->module != type.module;
  };
  return std::erase_if(pool.types, is_replaced) != 0;
}

}  // namespace stepd::workers
