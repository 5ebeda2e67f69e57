#pragma once

#include <cstdint>
#include <string_view>

#include "host/model/built_in_operation.hpp"
#include "host/model/definition.hpp"

/// What the previous release can read. `stepd --downgrade` compares a store with this (D17).
namespace stepd::engine::previous_release {

inline constexpr std::string_view name = "1.3";

inline constexpr std::uint64_t definition_format = 21;
inline constexpr std::uint64_t entries_format = 20;
inline constexpr std::uint64_t checkpoint_format = 4;
inline constexpr std::int64_t sqlite_schema = 26;
inline constexpr std::int64_t postgres_schema = 13;
inline constexpr std::uint32_t abi_minor = 6;

/// Names a feature of the job that needs a newer format, in the words of the manual. The result is
/// empty if the job has none.
[[nodiscard]] inline std::string_view newer_feature(const JobDefinition& job) {
  if (job.transaction && !job.key_root.empty()) return R"("idempotency": "key" with a transaction)";
  if (states_outage(job)) return R"("outage" beside a step)";
  if (is_operation_of(job, multi_wait_type)) return "a wait for several keys or events";
  if (is_operation_of(job, send_step_type)) return "flow.send";
  return {};
}

}  // namespace stepd::engine::previous_release
