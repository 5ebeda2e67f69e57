#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "model/worker_pool.hpp"
#include "storage/memory/memory_record.hpp"

/// The step types and jobs of the simulation, and what their calls answer.
namespace stepd::cluster_tests {

/// Calls of the step type `credit` are limited to so many at once, on all hosts together.
inline constexpr std::size_t credits_max = 2;

/// Hosts with the `other_build` lack `export`, and have another build of all other types.
[[nodiscard]] engine::Catalogue step_types(bool other_build);

inline constexpr engine::ModuleHash worker_pool = engine::pool_build(std::uint64_t{1} << 32U);
/// Returns the saga steps `pay` and `ship` of that pool.
[[nodiscard]] std::vector<engine::StepType> pool_types(engine::PoolState state);

using Job = std::shared_ptr<const engine::JobDefinition>;

/// `debit`, `credit` and `export`. The last one refuses if the job is `doomed`.
[[nodiscard]] Job transfer(bool doomed);
/// This is a transfer whose `pay` runs beside a step of the type `other`. Each takes so long.
[[nodiscard]] Job parallel_transfer(engine::Duration pay, const std::string& other,
                                    engine::Duration takes, bool doomed = false);
/// One step of this type that takes so long.
[[nodiscard]] Job part(engine::Duration takes, const std::string& type = "debit");
/// Starts so many parts and waits for them.
[[nodiscard]] Job split(std::size_t parts, engine::Duration takes);
/// Waits for an event, two seconds at a time, so that it stays in its holder's memory.
[[nodiscard]] Job waiter(const std::string& key);

[[nodiscard]] engine::StoredDefinition credit_limit();
/// The consumer `audit` subscribes to `note`. The saga `tally` always subscribes to `count`, and
/// keeps the ids of its messages as its state, each followed by a space.
[[nodiscard]] engine::Subscription audit_subscription();

[[nodiscard]] bool has_effect(const std::string& step_type);
/// Zero: the call's arguments do not say.
[[nodiscard]] engine::Duration duration_of(const engine::CallRequest& call);
[[nodiscard]] engine::Outcome outcome_of(const engine::CallRequest& call,
                                         const storage::MemoryRecord& record);
[[nodiscard]] std::string state_of(const storage::MemoryRecord& record, engine::JobId instance);

}  // namespace stepd::cluster_tests
