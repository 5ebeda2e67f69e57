#pragma once

#include <optional>

#include "host/features/scope.hpp"

namespace stepd::http {

/// Finds the job that holds the schedule's permit, if it is parked, fails or lacks its step type,
/// and a later firing has come (K8). Nothing is stored for this. Throws StoreError.
[[nodiscard]] std::optional<engine::JobId> blocking_job_of(
    const Scope& scope, const engine::StoredDefinition& schedule);

}  // namespace stepd::http
