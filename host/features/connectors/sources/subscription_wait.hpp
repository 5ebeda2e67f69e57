#pragma once

#include <string>
#include <vector>

#include "host/config/config.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "storage/store.hpp"

/// A source of a fixed type stores nothing while that type has no subscription (M30).
namespace stepd::daemon {

/// Returns a finding for each source that waits. Throws StoreError.
[[nodiscard]] std::vector<http::Finding> waiting_sources(const Config& config,
                                                         storage::Reader& reader);

}  // namespace stepd::daemon
