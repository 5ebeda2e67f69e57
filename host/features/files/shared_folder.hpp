#pragma once

#include <vector>

#include "host/config/config.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "storage/hosts.hpp"

/// Each host of a shared store writes a marker into its files folders. Hosts that share a folder
/// therefore see each other's markers (J20).
namespace stepd::daemon {

/// Does nothing where the marker is up to date or cannot be written.
void write_host_markers(const Config& config, engine::StoreName lineage,
                        const storage::Membership& own);

/// Returns a finding for each folder that other hosts need too. Throws StoreError.
[[nodiscard]] std::vector<http::Finding> check_host_markers(const Config& config,
                                                            engine::StoreName lineage,
                                                            const storage::Membership& own,
                                                            storage::Hosts& hosts);

}  // namespace stepd::daemon
