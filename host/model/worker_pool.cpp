#include "host/model/worker_pool.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

namespace stepd::engine {

Catalogue with_pools(Catalogue catalogue, std::vector<StepType> pool_types) {
  std::erase_if(pool_types, [&](const StepType& type) { return catalogue.find(type.name); });
  std::map<ModuleHash, TimePoint> ages;
  for (const StepType& type : pool_types) {
    TimePoint& since = ages.try_emplace(type.module, type.workers.since).first->second;
    since = std::min(since, type.workers.since);
  }
  for (StepType& type : pool_types) type.workers.since = ages[type.module];
  std::ranges::sort(pool_types, std::greater{}, [](const StepType& type) {
    return std::tuple(type.pool == PoolState::serving, type.workers.since, type.module,
                      !type.elsewhere);
  });

  std::set<std::pair<std::string, ModuleHash>> added;
  for (StepType& type : pool_types) {
    const std::string name = type.name;
    if (!added.emplace(name, type.module).second) continue;
    if (type.connector) catalogue.connectors.emplace(name, *type.connector);
    if (catalogue.find(name) == nullptr) {
      catalogue.types.emplace(name, std::move(type));
    } else {
      catalogue.earlier[name].push_back({.type = std::move(type)});
    }
  }
  return catalogue;
}

std::vector<StepType> extract_pools(Catalogue& catalogue) {
  std::vector<StepType> pool_types;
  const auto extract = [&pool_types](const StepType& type) {
    if (type.is_of_workers()) pool_types.push_back(type);
    return type.is_of_workers();
  };
  std::erase_if(catalogue.types, [&](const auto& entry) { return extract(entry.second); });
  for (auto& [name, builds] : catalogue.earlier) {
    std::erase_if(builds, [&](const EarlierBuild& build) { return extract(build.type); });
  }
  std::erase_if(catalogue.earlier, [](const auto& entry) { return entry.second.empty(); });
  return pool_types;
}

}  // namespace stepd::engine
