#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "host/core/flow/flow_step.hpp"

/// A function that stops waiting for an operation must not take its effect for none (H9). Any
/// thread. These functions throw what the reader throws, and UnreadableRecord.
namespace stepd::flow {

/// The operation has passed its `within`, and a step without compensation has succeeded after that.
[[nodiscard]] bool has_succeeded_too_late(storage::Reader& reader, const storage::ChildLine& child);

enum class Winner : std::uint8_t { timer, other };

/// Describes what a loser of flow.first may have left. After a timer, that is any effect without a
/// compensation. Racing other work accepts such effects, so there only a doubt counts.
[[nodiscard]] std::optional<std::string> effect_of_loser(const FlowCall& call,
                                                         std::uint32_t operation, Winner winner);

/// Returns the fact for which a settled body was flagged, or nothing.
[[nodiscard]] std::string hidden_effect_in(storage::Reader& reader,
                                           const storage::ChildLine& child);
/// Returns such a fact of a body that has settled after the first `seen`.
[[nodiscard]] std::string hidden_effect_after(const FlowCall& call, std::uint32_t seen);

}  // namespace stepd::flow
