#include "model/worker_pool.hpp"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "model/worker_label.hpp"

namespace stepd::engine {
namespace {

using PoolMembers = std::map<std::pair<std::string, ModuleHash>, std::vector<PoolMember>>;

PoolMembers members_of(const std::vector<StepType>& pool_types) {
  PoolMembers all;
  for (const StepType& type : pool_types) {
    std::vector<PoolMember>& members = all[{type.name, type.module}];
    for (PoolMember member : type.workers.members) {
      member.elsewhere = type.elsewhere;
      members.push_back(member);
    }
  }
  for (auto& [pool, members] : all) {
    std::ranges::sort(members, {}, [](const PoolMember& member) {
      return std::pair(member.health == Health::healthy, member);
    });
  }
  return all;
}

}  // namespace

/// The hash is FNV-1a.
WorkerKey worker_key(std::string_view name) {
  std::uint64_t hash = 0xcbf29ce484222325U;
  for (const char letter : name)
    hash = (hash ^ static_cast<unsigned char>(letter)) * 0x100000001b3U;
  return {hash};
}

std::vector<const StepType*> serving_pools(const Catalogue& catalogue, std::string_view type,
                                           std::string_view label) {
  std::vector<const StepType*> pools;
  const auto add = [&](const StepType& build) {
    if (build.pool == PoolState::serving && fits_label(build, label)) pools.push_back(&build);
  };
  if (const StepType* loaded = catalogue.find(type)) add(*loaded);
  for (const EarlierBuild& build : catalogue.earlier_builds(type)) add(build.type);
  return pools;
}

bool spares_failing(std::span<const StepType* const> pools) {
  std::size_t all = 0;
  std::size_t failing = 0;
  for (const StepType* pool : pools) {
    all += pool->workers.members.size();
    for (const PoolMember& member : pool->workers.members) {
      if (member.health == Health::healthy) break;
      ++failing;
    }
  }
  return failing != 0 && 2 * failing <= all;
}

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

  PoolMembers members = members_of(pool_types);
  for (StepType& type : pool_types) {
    const std::string name = type.name;
    auto own = members.extract({name, type.module});
    if (own.empty()) continue;
    type.workers.members = std::move(own.mapped());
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
