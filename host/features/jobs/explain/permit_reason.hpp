#pragma once

#include <optional>
#include <span>
#include <string>

#include "host/core/rules/why.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// The request that a reason of this job is about; absent if the reason is of another kind.
[[nodiscard]] std::optional<engine::Permit> permit_of(const engine::Reason& reason,
                                                      const engine::JobState& job,
                                                      std::span<const engine::Permit> permits);

/// Adds what only the store knows: the numbers, the holders, how many wait, a pause, an open
/// breaker and the next time. Holders outside `tenant` are counted, but not named (X6).
[[nodiscard]] engine::Reason with_semaphore(engine::Reason reason, const engine::Permit& permit,
                                            const Scope& scope, const std::string& tenant);

}  // namespace stepd::http
