#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "storage/postgres/connection.hpp"
#include "storage/postgres/totals.hpp"

/// Finds, creates and drops a store. It lives in the first schema of the connection's search path.
/// The functions that return nothing only queue statements, for the caller's open transaction.
namespace stepd::storage::postgres {

/// One step from the version before to `version`. Once it has landed, it never changes.
struct Migration {
  using Statements = std::span<const char* const>;
  std::uint32_t version = 0;
  Statements statements{};
  Statements reverse{};  // These undo them, for `stepd --downgrade` (D17).
};

/// Returns all migrations by version, without gaps from 2.
[[nodiscard]] std::span<const Migration> migrations();

[[nodiscard]] inline std::uint32_t schema_version() { return migrations().back().version; }

/// The row of the table `store`.
struct StoreRow {
  std::uint32_t version = 0;
  bool is_copy = false;  // it was restored from a dump, or its database was cloned (D7)
  std::optional<std::string> moved_from{};
  bool was_joined = false;
  engine::StoreName lineage{};
};

/// Absent: the schema is empty, and a store can be created in it. Throws `broken` if there is no
/// schema, a right is missing, the tables are another program's, or a newer stepd's (N10).
[[nodiscard]] std::optional<StoreRow> find_store(Connection& connection);

/// Returns the names of the indexes that a store of the newest version lacks.
[[nodiscard]] std::vector<std::string> missing_indexes(Connection& connection);

/// Takes the lock of write transactions exclusively (N2). It can be taken before the store exists.
void lock_store(Connection& connection);

/// All tables and functions, and the row of `store`. `write_first_log_row` must follow.
void create_schema(Connection& connection, engine::StoreName lineage = {},
                   const std::optional<std::string>& moved_from = {});
/// Lets a store of this version be changed while the database publishes its tables.
void set_replica_identities(Connection& connection, std::uint32_t version);
/// Brings a store of an earlier version to `schema_version`.
void migrate_schema(Connection& connection, std::uint32_t from);
/// Returns a store of `schema_version` to the version `target` by the reverse steps.
void revert_schema(Connection& connection, std::uint32_t target);
/// `number` is above 0; epochs and fencing tokens will be higher.
void write_first_log_row(Connection& connection, std::int64_t number, const Totals& totals);
/// Drops all that `create_schema` has made.
void drop_schema(Connection& connection);

/// From now on the store is an original (D7).
void renew_mark(Connection& connection);
/// Returns `StoreRow::is_copy`, for which the server reads its control file.
[[nodiscard]] bool is_store_copied(Connection& connection);

/// Records the present time as `Store::restored_at`.
void note_restore(Connection& connection);
/// Does the same if the server is on another timeline than before (N13). Once the statement has
/// been sent, the returned row holds `Store::restored_at` and whether the timeline is new.
[[nodiscard]] Rows note_failover(Connection& connection);

}  // namespace stepd::storage::postgres
