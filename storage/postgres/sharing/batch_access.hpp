#pragma once

#include <cstdint>
#include <span>
#include <unordered_set>
#include <vector>

#include "storage/postgres/sharing/access.hpp"
#include "storage/store.hpp"

namespace stepd::storage::postgres {

/// These are the items of one commit. It borrows them.
struct BatchItems {
  std::span<const NewJob> submits{};
  std::span<const Change> changes{};
  std::span<const Posting> postings{};
};

/// Says with which access a batch begins, and what it writes before it takes the permit lock.
struct AccessPlan {
  Access first = Access::store;
  /// This has a flag for each submit and then each change. It is empty if `first` covers all items.
  std::vector<bool> early{};
};

/// Predicts the access that a batch needs, from the ids of the jobs that its host holds. The write
/// checks each row that it touches, so a wrong prediction costs time but never a wrong result.
/// No early item overtakes another one of its job, or of a job above or below it (B9).
[[nodiscard]] AccessPlan plan_access(const BatchItems& items,
                                     const std::unordered_set<std::int64_t>& held);

}  // namespace stepd::storage::postgres
