#pragma once

#include <optional>
#include <vector>

#include "host/config/config.hpp"
#include "host/features/doctor/upkeep.hpp"
#include "model/catalogue.hpp"
#include "storage/access_store.hpp"
#include "storage/sqlite/whole_folder.hpp"

namespace stepd::daemon {

/// What is examined, with what only a daemon knows that runs.
struct Patient {
  const Config& config;
  std::string settings_hash;  // The other hosts of a shared store should have the same.
  engine::TimePoint now{};
  storage::GoesOn goes_on = [] { return true; };
  std::optional<std::vector<plugin::PluginLine>> plugins{};  // none: no daemon runs
  const engine::Catalogue* catalogue = nullptr;
  std::optional<http::Certificate::InForce> certificate{};
  std::string storage_trouble{};
  std::string traces_trouble{};
  std::vector<http::Finding> connections{};  // to the databases and brokers
  bool is_deep = false;  // Every record is verified, not only those of unsettled jobs (D10).
  engine::TimePoint restored_at{};
  std::vector<http::Finding> problems{};  // A running daemon knows these (O5).
};

/// Changes nothing, and takes as long as reading the store does (X39). Any thread.
[[nodiscard]] std::vector<http::Finding> examine(const Patient& patient);

/// When the last one began that its client got whole.
[[nodiscard]] std::optional<engine::TimePoint> last_backup(storage::AccessStore& audit);

}  // namespace stepd::daemon
