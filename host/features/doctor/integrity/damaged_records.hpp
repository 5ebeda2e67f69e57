#pragma once

#include <cstddef>
#include <functional>

#include "model/damage.hpp"
#include "storage/store.hpp"

/// Searches for records that fail their checksums (D10). Any thread; they throw StoreError.
namespace stepd::daemon {

using OnDamage = std::function<void(const engine::DamagedRecord&)>;

/// Checks the definitions that are not deleted, and the subscriptions.
void find_damaged_definitions(storage::Reader& reader, const OnDamage& found);

/// Checks every job with its checkpoints, memos, large values and the results of its children,
/// and every event, message and instance's state. It calls `between_pages` after each page, and
/// returns the number of jobs.
std::size_t find_damaged_records(storage::Reader& reader, const OnDamage& found,
                                 const std::function<void()>& between_pages);

}  // namespace stepd::daemon
