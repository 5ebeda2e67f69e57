#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "storage/postgres/connection.hpp"

namespace stepd::storage::postgres {

/// The session of this database that holds vacuum back the longest.
struct OldestSnapshot {
  std::int64_t process = 0;
  std::string application{};
  std::int64_t transactions = 0;  // that have begun since
};

/// What the doctor reports of a server.
struct ServerFacts {
  std::string version{};
  bool has_store = false;
  TimePoint now{};
  engine::Duration round_trip{};
  std::optional<OldestSnapshot> oldest_snapshot{};
};

/// Changes nothing, and needs neither the schema nor special rights.
[[nodiscard]] ServerFacts server_facts(Connection& connection);

}  // namespace stepd::storage::postgres
