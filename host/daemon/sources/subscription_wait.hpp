#pragma once

#include <string>
#include <vector>

#include "host/api/upkeep.hpp"
#include "host/daemon/config.hpp"
#include "storage/store.hpp"

/// A source with `wait_for_subscription` stores nothing while its type has no subscription (M30).
namespace stepd::daemon {

/// Throws StoreError.
[[nodiscard]] bool has_subscription(storage::Reader& reader, const std::string& tenant,
                                    const std::string& type);

/// Returns a finding for each source that waits. Throws StoreError.
[[nodiscard]] std::vector<http::Finding> waiting_sources(const Config& config,
                                                         storage::Reader& reader);

}  // namespace stepd::daemon
