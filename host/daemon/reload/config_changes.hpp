#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "host/config/config.hpp"
#include "host/features/doctor/upkeep.hpp"

namespace stepd::daemon {

/// Returns `running` with the keys of `wanted` that need no restart. The plugins in `in_process`
/// keep their tables and databases, because a plugin is initialised once in each process.
[[nodiscard]] Config reloadable_part(const Config& running, const Config& wanted,
                                     const std::set<std::string>& in_process);

/// The keys that differ, without their values. A table that is added or removed is one change.
[[nodiscard]] std::vector<http::ConfigChange> changes_between(const Config& before,
                                                              const Config& after);

/// Hashes of what a plugin is configured with.
struct PluginFingerprint {
  std::string table{};    // This covers its table, its databases and its brokers.
  std::string secrets{};  // This covers the places and values of the secrets that the table names.
  friend bool operator==(const PluginFingerprint&, const PluginFingerprint&) = default;
};
/// By plugin id. It reads the secrets that the plugins' tables name.
[[nodiscard]] std::map<std::string, PluginFingerprint> plugin_fingerprints(const Config& config);

}  // namespace stepd::daemon
