#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "host/features/scope.hpp"

/// Finds the schedules whose latest jobs have failed (K7). Nothing is stored for this: it is read
/// from the index of tags, so all hosts agree. Both functions throw StoreError.
namespace stepd::http {

/// The latest jobs of a schedule that have succeeded or failed have all failed.
struct FailedJobs {
  engine::DefinitionKey schedule{};
  std::size_t in_a_row = 0;  // It counts up to 20.
  engine::JobId latest{};
};

[[nodiscard]] std::optional<FailedJobs> failed_jobs_of(const Scope& scope,
                                                       const engine::StoredDefinition& schedule);

/// Looks at the schedules of all tenants that are not paused, and returns them by tenant and name.
[[nodiscard]] std::vector<FailedJobs> schedules_with_failed_jobs(const Scope& scope);

}  // namespace stepd::http
