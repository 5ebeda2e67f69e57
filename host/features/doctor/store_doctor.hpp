#pragma once

#include <string>
#include <vector>

#include "host/config/config.hpp"
#include "host/features/doctor/upkeep.hpp"

namespace stepd::daemon {

struct SharedStoreReport {
  std::vector<http::Finding> findings{};  // of the checks postgresql, clock and hosts
  bool is_readable = false;               // it can be reached and holds a store of this version
};

/// The doctor's checks of a PostgreSQL server and of the hosts on it, over connections of its own.
/// Changes nothing and does not throw StoreErrors. Any thread.
[[nodiscard]] SharedStoreReport examine_shared_store(const Config& config,
                                                     const std::string& settings_hash);

}  // namespace stepd::daemon
