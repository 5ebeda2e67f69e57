#pragma once

#include <cstdint>
#include <string>

#include "storage/postgres/connection.hpp"

/// What stepd asks of a server before it starts.
namespace stepd::storage::postgres {

struct ServerSettings {
  std::int32_t version = 0;  // 150004 is 15.4
  bool has_fsync = true;
  bool has_synchronous_commit = true;
};

/// The fact and the remedy; empty if the server will do.
[[nodiscard]] std::string server_problem(const ServerSettings& facts);

/// Connects. Throws `away` if waiting may help: the server is not up yet, or has no free
/// connection. A refused login and a read-only server are `broken`.
[[nodiscard]] ServerSettings read_server_settings(Connection& connection);

/// `read_server_settings`, and `broken` for a `server_problem`.
void require_fit_server(Connection& connection, bool needs_fsync = true);

}  // namespace stepd::storage::postgres
