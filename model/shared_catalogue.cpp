#include "model/shared_catalogue.hpp"

#include <algorithm>
#include <compare>
#include <iterator>
#include <set>

#include "model/plugin_version.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

std::string_view plugin_version_of(const StepType& type) {
  const std::string_view plugin = type.plugin;
  return plugin.substr(std::min(plugin.size(), plugin_id_of(type).size() + 1));
}

/// By plugin version; builds of one version in an arbitrary order on which all hosts agree.
std::strong_ordering compare_builds(const StepType& left, const StepType& right) {
  const auto order = compare_versions(plugin_version_of(left), plugin_version_of(right));
  return order != 0 ? order : target_of(left, true) <=> target_of(right, true);
}

/// Loaded builds first, withdrawn ones last, and among equals the highest version first.
bool is_preferred(const EarlierBuild& left, const EarlierBuild& right) {
  if (left.loaded_elsewhere != right.loaded_elsewhere) return left.loaded_elsewhere;
  if (left.withdrawn != right.withdrawn) return right.withdrawn;
  return compare_builds(left.type, right.type) > 0;
}

/// Adds builds in the order of `is_preferred`. One that this host has too is only marked.
void add_foreign_build(Catalogue& merged, EarlierBuild build) {
  const std::string name = build.type.name;
  const std::uint64_t target = target_of(build.type, true);
  const StepType* loaded = merged.find(name);
  if (loaded != nullptr && target_of(*loaded, true) == target) return;
  build.type.elsewhere = true;
  if (loaded == nullptr && build.loaded_elsewhere) {
    merged.types.emplace(name, std::move(build.type));
    return;
  }
  std::vector<EarlierBuild>& earlier = merged.earlier[name];
  for (EarlierBuild& known : earlier) {
    if (target_of(known.type, true) != target || (known.withdrawn && !build.withdrawn)) continue;
    known.loaded_elsewhere = known.loaded_elsewhere || build.loaded_elsewhere;
    return;
  }
  earlier.push_back(std::move(build));
}

}  // namespace

Catalogue with_other_hosts(const Catalogue& own, std::span<const Catalogue> others) {
  std::vector<EarlierBuild> foreign;
  Catalogue merged = own;
  std::vector<StepType> pool_types = extract_pools(merged);
  for (Catalogue other : others) {
    for (StepType& type : extract_pools(other)) {
      type.elsewhere = true;
      pool_types.push_back(std::move(type));
    }
    for (const auto& [name, type] : other.types) {
      foreign.push_back({.type = type, .loaded_elsewhere = true});
    }
    for (const auto& [name, builds] : other.earlier) {
      foreign.insert(foreign.end(), builds.begin(), builds.end());
    }
  }
  std::ranges::sort(foreign, is_preferred);
  merged.has_other_hosts = !others.empty();
  for (EarlierBuild& build : foreign) add_foreign_build(merged, std::move(build));
  return with_pools(std::move(merged), std::move(pool_types));
}

bool is_leading(const StepType& loaded, const Catalogue& catalogue) {
  const auto is_higher = [&loaded](const EarlierBuild& other) {
    return other.loaded_elsewhere && compare_builds(other.type, loaded) > 0;
  };
  return !loaded.elsewhere &&
         std::ranges::none_of(catalogue.earlier_builds(loaded.name), is_higher);
}

/// FNV-1a over all that decides whether a build fits a call: one module may describe other step
/// types under another configuration.
std::uint64_t target_of(const StepType& build, bool executes) {
  std::uint64_t hash = 0xcbf29ce484222325U;
  const auto add = [&hash](std::string_view text) {
    constexpr std::uint64_t prime = 0x100000001b3U;
    for (const char letter : text) hash = (hash ^ static_cast<unsigned char>(letter)) * prime;
    hash *= prime;
  };
  add(executes ? "execute" : "undo");
  add(build.name);
  add(std::to_string(build.module.value));
  add(std::to_string(build.version));
  add(std::to_string(build.accepts_from));
  for (const Hears& hears : build.hears) add(hears.type);
  return std::max<std::uint64_t>(1, hash >> 1U);  // it fits a signed column
}

std::vector<std::uint64_t> targets_elsewhere(const Catalogue& catalogue) {
  if (!catalogue.has_other_hosts) return {};
  std::set<std::uint64_t> here;
  std::set<std::uint64_t> elsewhere;
  const auto add = [&](const StepType& type, bool withdrawn) {
    if (type.pool == PoolState::vacant) return;
    std::set<std::uint64_t>& targets = type.elsewhere ? elsewhere : here;
    targets.insert(target_of(type, false));
    if (!withdrawn) targets.insert(target_of(type, true));
  };
  for (const auto& [name, type] : catalogue.types) add(type, false);
  for (const auto& [name, builds] : catalogue.earlier) {
    for (const EarlierBuild& build : builds) add(build.type, build.withdrawn);
  }
  std::vector<std::uint64_t> targets;
  std::ranges::set_difference(elsewhere, here, std::back_inserter(targets));
  return targets;
}

std::string_view plugin_id_of(const StepType& type) {
  return std::string_view(type.plugin).substr(0, type.plugin.find(' '));
}

}  // namespace stepd::engine
