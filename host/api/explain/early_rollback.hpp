#pragma once

#include <optional>

#include "host/api/routes.hpp"
#include "host/rules/why.hpp"

namespace stepd::http {

/// Returns the reason `few_attempts` if the job rolls back because a saga step, at any depth, has
/// used up the five attempts that it has where nobody states `defaults` or a number (A15).
[[nodiscard]] std::optional<engine::Reason> early_rollback_of(const Scope& scope,
                                                              const engine::LoadedJob& loaded,
                                                              const engine::JobState& job);

}  // namespace stepd::http
