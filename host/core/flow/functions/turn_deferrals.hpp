#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/flow/functions/operation.hpp"
#include "host/core/flow/functions/operation_keys.hpp"

namespace stepd::flow {

/// `wanted` is an answer's list `defer`, which has all that the function has deferred so far.
/// Returns the steps that are new, and adds them to `keys` (H11). Throws like `start_operation`.
/// A step that differs from its record gets a notice.
/// The function has reached the first `replayed` of `wanted` before the results of this turn.
[[nodiscard]] std::vector<engine::DeferredStep> new_deferred_steps(
    const FlowCall& call, const CheckJob& check, std::span<const std::string_view> wanted,
    std::size_t replayed, OperationKeys& keys);

}  // namespace stepd::flow
