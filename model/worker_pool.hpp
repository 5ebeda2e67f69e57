#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "model/catalogue.hpp"

/// Workers with the same description and build label form a pool, which the engine treats as one
/// build of each of its step types (U2).
namespace stepd::engine {

/// A host counts a worker's calls as lost so long after its last answer to a ping (U6).
inline constexpr Duration worker_lease = std::chrono::seconds(20);

/// A worker gets at most this many calls beyond its slots (U3).
inline constexpr std::size_t calls_ahead_max = 256;

/// With this code, `not_started` says that no worker of the pool had a free slot after all (U3).
inline constexpr std::string_view worker_busy_code = "worker_busy";

/// With this code, `not_started` says that the pool cannot run the call, but another may (U4).
inline constexpr std::string_view pool_unfit_code = "step_unavailable";

/// With this code, `not_started` says that the arguments fail the pool's validation (U4).
inline constexpr std::string_view bad_input_code = "bad_input";

/// The build of a pool is a hash whose lowest 24 bits are fixed. So a journal shows that a worker
/// ran a call, even to a host that has never seen the pool (U6).
[[nodiscard]] constexpr ModuleHash pool_build(std::uint64_t hash) {
  return {(hash & ~std::uint64_t{0xffffff}) | 0x900100U};
}
[[nodiscard]] constexpr bool is_pool_build(ModuleHash build) {
  return build == pool_build(build.value);
}

/// All hosts compute the same key.
[[nodiscard]] WorkerKey worker_key(std::string_view name);

/// Returns the pools of a step type that take calls and have the label, the youngest first.
[[nodiscard]] std::vector<const StepType*> serving_pools(const Catalogue& catalogue,
                                                         std::string_view type,
                                                         std::string_view label);

/// Says whether the failing workers among these pools are spared, which at most half are (U21).
[[nodiscard]] bool spares_failing(std::span<const StepType* const> pools);

/// Adds the step types of pools to a catalogue that has none. A type that the catalogue has loaded
/// already is omitted. `types` gets the youngest pool that has workers, and `earlier` the others.
/// A pool that several hosts name is added once, with the members of all.
[[nodiscard]] Catalogue with_pools(Catalogue catalogue, std::vector<StepType> pool_types);

/// Removes the step types of pools from the catalogue, and returns them.
std::vector<StepType> extract_pools(Catalogue& catalogue);

/// The `JobHead::needs` of a job that none of the type's present pools can run. Such a job stays
/// out of the type's backlog, and is offered when the builds of the type change.
[[nodiscard]] inline std::string other_build_of(std::string_view type) {
  return std::string(type) + " build";
}

/// The step type that a `JobHead::needs` is about.
[[nodiscard]] inline std::string_view needed_type(std::string_view needs) {
  return needs.substr(0, needs.find(' '));
}

}  // namespace stepd::engine
