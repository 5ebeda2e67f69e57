#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>

#include "storage/postgres/connection.hpp"
#include "storage/postgres/totals.hpp"
#include "storage/sqlite/database.hpp"

/// The two halves of a move. Both work within the transaction that is open on the connection, in
/// bounded memory, on a state folder of the newest schema that nobody else writes to.
namespace stepd::storage::move {

/// Copies jobs, tokens and the audit log into empty tables. Returns the totals for the first row of
/// the commit log.
[[nodiscard]] postgres::Totals copy_store(const std::filesystem::path& folder,
                                          postgres::Connection& connection);

/// For each PostgreSQL table, how many rows the SQLite store has for it.
[[nodiscard]] std::map<std::string, std::int64_t> count_source_rows(sqlite::Database& source);

/// Throws unless both stores have as many rows, and their readers return the same: every job with
/// its journal, every list, and up to a thousand lookups of each other kind.
void compare_stores(const std::filesystem::path& folder, postgres::Connection& connection);

}  // namespace stepd::storage::move
