#include "storage/sqlite/sqlite_access.hpp"

#include <array>
#include <limits>
#include <sstream>

#include "storage/sqlite/disk/log_rewrite.hpp"
#include "storage/sqlite/disk/reserve.hpp"
#include "storage/sqlite/job_columns.hpp"
#include "storage/sqlite/schema.hpp"

namespace stepd::storage {
namespace {

using sqlite::Rows;
using sqlite::Statement;

constexpr const char* access_version_1 = R"sql(
-- Tenants are words, with a blank behind each; none stands for all.
CREATE TABLE token (
  id TEXT PRIMARY KEY,
  name TEXT NOT NULL,
  hash TEXT NOT NULL,
  role TEXT NOT NULL,
  tenants TEXT NOT NULL,
  made_at INTEGER NOT NULL,
  expires_at INTEGER,
  revoked_at INTEGER,
  used_on INTEGER
) STRICT, WITHOUT ROWID;

CREATE TABLE audit (
  number INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  actor TEXT NOT NULL,
  on_behalf_of TEXT NOT NULL,
  door TEXT NOT NULL,
  tenant TEXT NOT NULL,
  verb TEXT NOT NULL,
  object TEXT NOT NULL,
  details TEXT NOT NULL,
  request TEXT NOT NULL,
  reason TEXT NOT NULL,
  outcome TEXT NOT NULL,
  answers INTEGER NOT NULL CHECK (answers < number),
  previous TEXT NOT NULL,
  hash TEXT NOT NULL
) STRICT;
CREATE INDEX audit_answers ON audit (answers) WHERE answers <> 0;
CREATE INDEX audit_verb ON audit (verb) WHERE answers = 0;
)sql";

constexpr std::array access_migrations{sqlite::Migration{1, access_version_1}};

const std::string deed_columns = R"sql(
SELECT deed.number, deed.at, deed.actor, deed.on_behalf_of, deed.door, deed.tenant, deed.verb,
  coalesce(nullif(deed.object, ''), answer.object, '') AS about,
  deed.details || iif(deed.details <> '' AND answer.details <> '', ' ', '') ||
    coalesce(answer.details, ''),
  coalesce(nullif(deed.request, ''), answer.request, ''), deed.reason,
  coalesce(answer.outcome, deed.outcome) AS ended, 0, deed.previous, deed.hash
FROM audit AS deed LEFT JOIN audit AS answer
  ON answer.answers = deed.number AND answer.answers <> 0
WHERE deed.answers = 0 AND deed.number < ?1 AND deed.at >= ?2 AND ?3 IN ('', deed.actor)
  AND ?4 IN ('', about) AND ?5 IN ('', ended) AND ?8 IN ('', deed.tenant) AND )sql";
const std::string deed_order = " ORDER BY deed.number DESC LIMIT ?7";
const std::string select_deeds = deed_columns + "?6 = ''" + deed_order;
const std::string select_deeds_of_verb = deed_columns + "deed.verb = ?6" + deed_order;

constexpr std::string_view delete_audit = R"sql(
DELETE FROM audit
WHERE number < (SELECT number FROM audit WHERE at >= ? ORDER BY number LIMIT 1))sql";

std::vector<AuditRow> audit_rows_in(Rows found) {
  std::vector<AuditRow> rows;
  while (found.next()) {
    rows.push_back(
        {.number = found.integer(0),
         .at = sqlite::time_of(found.integer(1)),
         .deed = {found.bytes(2), found.bytes(3), found.bytes(4), found.bytes(5), found.bytes(6),
                  found.bytes(7), found.bytes(8), found.bytes(9), found.bytes(10), found.bytes(11)},
         .answers = found.integer(12),
         .previous = found.bytes(13),
         .hash = found.bytes(14)});
  }
  return rows;
}

template <typename Work>
auto with_reserve_of(const std::filesystem::path& file, const Work& work) {
  return sqlite::Reserve(file.parent_path()).spend_on(sqlite::Purpose::audit, work);
}

std::filesystem::path ready_for(sqlite::Database::Access access,
                                const std::filesystem::path& file) {
  if (access == sqlite::Database::Access::read) return file;
  return with_reserve_of(file, [&] { return sqlite::with_rewritten_log(file); });
}

}  // namespace

std::filesystem::path access_file(const std::filesystem::path& folder) {
  return folder / "access.db";
}

SqliteAccess::SqliteAccess(const std::filesystem::path& folder, sqlite::Database::Access access)
    : database_(ready_for(access, access_file(folder)), access) {
  if (access == sqlite::Database::Access::read) {
    sqlite::require_ours(database_, access_migrations);
    return;
  }
  with_reserve_of(database_.file(), [this] {
    sqlite::require_ours(database_, access_migrations);
    sqlite::use_wal(database_);
    database_.run("PRAGMA synchronous = FULL");
    database_.run("PRAGMA wal_autocheckpoint = 100");
    sqlite::migrate(database_, access_migrations);
  });
  locks_.take(database_.file());
}

std::vector<TokenRow> SqliteAccess::tokens() {
  const std::scoped_lock lock(mutex_);
  std::vector<TokenRow> tokens;
  Statement select(database_, "SELECT * FROM token ORDER BY made_at");
  for (Rows found = select.query(); found.next();) {
    std::istringstream tenants(found.bytes(4));
    tokens.push_back({.id = found.bytes(0),
                      .name = found.bytes(1),
                      .hash = found.bytes(2),
                      .role = found.bytes(3),
                      .made_at = sqlite::time_of(found.integer(5)),
                      .expires_at = sqlite::time_of(found.maybe_integer(6)),
                      .revoked_at = sqlite::time_of(found.maybe_integer(7)),
                      .used_on = sqlite::time_of(found.maybe_integer(8))});
    for (std::string tenant; tenants >> tenant;) tokens.back().tenants.push_back(tenant);
  }
  return tokens;
}

void SqliteAccess::keep(const TokenRow& token) {
  std::string tenants;
  for (const std::string& tenant : token.tenants) tenants += tenant + ' ';
  const std::scoped_lock lock(mutex_);
  Statement(database_, "REPLACE INTO token VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)")
      .run(token.id, token.name, token.hash, token.role, tenants, sqlite::column(token.made_at),
           sqlite::column(token.expires_at), sqlite::column(token.revoked_at),
           sqlite::column(token.used_on));
}

void SqliteAccess::append(const AuditRow& row) {
  const Deed& deed = row.deed;
  const std::scoped_lock lock(mutex_);
  with_reserve_of(database_.file(), [&] {
    Statement(database_, "INSERT INTO audit VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)")
        .run(row.number, sqlite::column(row.at), deed.actor, deed.on_behalf_of, deed.door,
             deed.tenant, deed.verb, deed.object, deed.details, deed.request, deed.reason,
             deed.outcome, row.answers, row.previous, row.hash);
  });
}

std::optional<AuditRow> SqliteAccess::last() {
  const std::scoped_lock lock(mutex_);
  Statement select(database_, "SELECT * FROM audit ORDER BY number DESC LIMIT 1");
  const auto found = audit_rows_in(select.query());
  return found.empty() ? std::nullopt : std::optional(found.front());
}

std::vector<AuditRow> SqliteAccess::rows(std::int64_t after, std::size_t limit) {
  const std::scoped_lock lock(mutex_);
  Statement select(database_, "SELECT * FROM audit WHERE number > ? ORDER BY number LIMIT ?");
  return audit_rows_in(select.query(after, sqlite::row_limit(limit)));
}

/// On a connection of its own: it may go through all rows, and nobody's change is to wait for that.
std::vector<AuditRow> SqliteAccess::deeds(const AuditFilter& filter, std::size_t limit) {
  sqlite::Database reading(database_.file(), sqlite::Database::Access::read);
  Statement select(reading, filter.verb.empty() ? select_deeds : select_deeds_of_verb);
  return audit_rows_in(
      select.query(filter.before.value_or(std::numeric_limits<std::int64_t>::max()),
                   sqlite::column(filter.since), filter.actor, filter.object, filter.outcome,
                   filter.verb, sqlite::row_limit(limit), filter.tenant));
}

void SqliteAccess::remove_before(engine::TimePoint time) {
  const std::scoped_lock lock(mutex_);
  Statement(database_, delete_audit).run(sqlite::column(time));
}

}  // namespace stepd::storage
