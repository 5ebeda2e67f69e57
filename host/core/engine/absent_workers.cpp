#include "host/core/engine/absent_workers.hpp"

#include <algorithm>
#include <utility>

#include "host/core/rules/sick_workers.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

/// The worker is gone, and a worker of the same type is still failing.
bool is_missed(WorkerKey worker, std::string_view type, const Catalogue& catalogue) {
  bool has_failing = false;
  for (const StepType* pool : serving_pools(catalogue, type, {})) {
    if (std::ranges::count(pool->workers.members, worker, &PoolMember::key) != 0) return false;
    has_failing = has_failing || pool->workers.has_failing_member();
  }
  return has_failing;
}

}  // namespace

std::shared_ptr<const Catalogue> AbsentWorkers::follow(const Catalogue& before,
                                                       std::shared_ptr<const Catalogue> offered,
                                                       SteadyPoint now, Duration awaited) {
  offered_ = std::move(offered);
  std::erase_if(absent_, [&](const Absent& each) {
    return each.until <= now ||
           !is_missed(each.pool.workers.members.front().key, each.pool.name, *offered_);
  });
  for (const auto& [name, type] : before.types) {
    if (!spares_failing(present_and_absent_pools(before, name, {}))) continue;
    for (const StepType* pool : serving_pools(before, name, {})) {
      for (const PoolMember& member : pool->workers.members) {
        if (member.health != Health::healthy || !is_missed(member.key, name, *offered_)) continue;
        StepType& vacant = absent_.emplace_back(Absent{*pool, now + awaited}).pool;
        vacant.pool = PoolState::vacant;
        vacant.workers.members = {{.key = member.key}};
      }
    }
  }
  if (absent_.empty()) return offered_;
  Catalogue catalogue = *offered_;
  for (const Absent& each : absent_) catalogue.earlier[each.pool.name].push_back({each.pool});
  return std::make_shared<const Catalogue>(std::move(catalogue));
}

}  // namespace stepd::engine
