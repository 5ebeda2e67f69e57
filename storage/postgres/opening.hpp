#pragma once

#include <cstdint>
#include <string>

#include "storage/postgres/commit_log.hpp"

namespace stepd::storage {

struct PostgresOptions {
  bool is_moved = false;    // of a copied store: the original is idle for good (D7)
  bool needs_fsync = true;  // tests do without
  std::int64_t log_rows_kept = postgres::CommitLog::rows_kept_default;
  postgres::ConnectionListeners listeners{};
  postgres::SpareConnections* spares = nullptr;
  bool keeps_tokens = false;    // The copy is up to date, so it has every revocation (X38).
  bool shares_eagerly = false;  // Tests set this; see `SharingPolicy`.
};

namespace postgres {

/// Throws what `open_store` would, but changes nothing.
void require_usable(const std::string& url, const PostgresOptions& options = {});

/// Checks the server, and creates the store if there is none; several hosts may do so at once.
/// True: it was a copy, and is now a store of its own, without hosts (D7).
bool open_store(Connection& connection, const PostgresOptions& options);

/// Throws if a host still has its lease. Returns the number of the store's last commit.
std::int64_t require_stopped_hosts(Connection& connection);

/// Returns the store to the schema `version`. The same transaction removes the killed hosts that
/// are still on record and frees their jobs, as a migration does. It throws instead if a host has
/// run since `require_stopped_hosts` returned `last_commit`.
void hand_back(Connection& connection, std::int64_t last_commit, std::uint32_t version);

}  // namespace postgres
}  // namespace stepd::storage
