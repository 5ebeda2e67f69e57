#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "storage/store.hpp"

/// Leads from a circuit breaker to the errors that have opened it (Q11). The store keeps only their
/// number, so they are read from the journals of the jobs that carry the breaker's tag.
namespace stepd::http {

/// The last call of a job whose failure has counted for the breaker.
struct FailedCall {
  engine::JobId job{};
  std::string tenant{};
  std::string step{};
  engine::TimePoint at{};
  engine::Error error{};  // If the call has left none, the code is its outcome.
};

struct FailedCallSearch {
  engine::BreakerName breaker{};
  std::vector<std::string> tenants{};
  std::size_t newest = 0;  // So many of the newest tagged jobs of these tenants are read.
  /// The jobs of those of these requests that have failed before are read too, because a trial
  /// call may go to an old job. The caller must be allowed to see them.
  std::span<const engine::Permit> waiters{};
};

/// Returns the latest failure first. Throws StoreError.
[[nodiscard]] std::vector<FailedCall> failed_calls(storage::Reader& reader,
                                                   const FailedCallSearch& search);

}  // namespace stepd::http
