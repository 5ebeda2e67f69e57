#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <vector>

#include "storage/claim_order.hpp"

/// ClaimOrder asks for one group at a time, which would cost a round trip each. So it first runs on
/// made-up jobs; all that it asked for is read at once, and it runs again.
namespace stepd::storage {

/// A group that may have jobs for a claim, and what the claim has read of it.
struct ClaimCandidate {
  std::string_view tenant{};
  std::int32_t priority = 0;
  DueJob from{};  // No job of the group comes before this.
  std::vector<DueJob> jobs{};
  bool has_all = false;
  std::size_t wanted = 0;  // The next read should fetch this many, beginning at `from`.

  [[nodiscard]] bool lacks_jobs() const { return !has_all && wanted > jobs.size(); }
  /// Returns a lower bound of the jobs that are left, or nothing if none is.
  [[nodiscard]] std::optional<DueJob> first_apart_from(const std::set<engine::JobId>& taken) const;
};

/// Chooses among the jobs that are not `taken`. The result and `order` are valid only if no
/// candidate `lacks_jobs` afterwards. Otherwise the caller reads those, and tries the next `round`
/// with a new copy of the order. Rounds count from 0, and later ones read further ahead.
[[nodiscard]] std::vector<engine::JobId> try_choice(ClaimOrder& order,
                                                    std::span<ClaimCandidate> candidates,
                                                    const engine::ClaimJobs& ask, std::size_t round,
                                                    const std::set<engine::JobId>& taken = {});

}  // namespace stepd::storage
