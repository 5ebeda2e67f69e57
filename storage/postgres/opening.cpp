#include "storage/postgres/opening.hpp"

#include <future>
#include <numeric>

#include "storage/postgres/failures/lock_holders.hpp"
#include "storage/postgres/membership.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/postgres/server_check.hpp"
#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {
namespace {

[[noreturn]] void refuse_copy(const Connection& connection, const std::string& work) {
  throw StoreError(StoreError::Kind::broken,
                   "PostgreSQL at " + describe(connection.url()) +
                       ": the store is a copy, or was restored or upgraded, and has " + work +
                       ". They would run twice if the original runs, too. If it will never run "
                       "again, run `stepd --moved` once with the same store, and start as before");
}

void require_no_work(Connection& connection) {
  const Rows bundled = connection.send("SELECT sum(letters)::bigint FROM bundle");
  const Rows active = connection.send(
      "SELECT count(*) FROM definition WHERE due IS NOT NULL AND deleted_at IS NULL AND NOT "
      "paused");
  const Totals totals = read_totals(connection);
  const std::int64_t unsettled = std::accumulate(
      totals.jobs.begin(), totals.jobs.begin() + static_cast<int>(engine::JobWord::succeeded),
      bundled.front().get<std::int64_t>(0));
  if (unsettled != 0) {
    refuse_copy(connection, "unsettled jobs (" + std::to_string(unsettled) +
                                "), counting any that read outboxes or brokers");
  }
  if (const auto schedules = active.front().get<std::int64_t>(0); schedules != 0) {
    refuse_copy(connection, "active schedules (" + std::to_string(schedules) + ")");
  }
}

bool has_unrevoked_tokens(Connection& connection) {
  return !connection.query("SELECT 1 FROM token WHERE revoked_at IS NULL LIMIT 1").empty();
}

/// Such a copy lacks what its hosts did afterwards. pg_upgrade loses nothing, and is the only way
/// in which a row comes to be older than its table.
bool is_dump_of_running_hosts(Connection& connection) {
  const Rows hosts = connection.query(R"sql(
SELECT 1 FROM host, pg_type
WHERE typrelid = 'host'::regclass AND age(host.xmin) <= age(pg_type.xmin))sql");
  return !hosts.empty();
}

/// Tokens are not revoked unasked, because that cannot be undone.
void require_no_stale_tokens(Connection& connection) {
  if (!has_unrevoked_tokens(connection) || !is_dump_of_running_hosts(connection)) return;
  throw StoreError(StoreError::Kind::broken,
                   "PostgreSQL at " + describe(connection.url()) +
                       ": the store is a copy that was made while hosts ran, and has tokens that "
                       "may have been revoked since. If the original will never run again, run "
                       "`stepd --moved` once with the same store to "
                       "revoke them all, or add --keep-tokens if the copy is up to date");
}

void require_harmless_copy(Connection& connection) {
  require_no_stale_tokens(connection);
  require_no_work(connection);
}

void revoke_stale_tokens(Connection& connection) {
  if (!has_unrevoked_tokens(connection)) return;
  if (!is_dump_of_running_hosts(connection)) {
    return connection.warn(
        "this copy keeps its tokens. If the original has run since, revoke again those that were "
        "revoked there");
  }
  connection.send(std::string("UPDATE token SET revoked_at = ") + database_now +
                  " WHERE revoked_at IS NULL");
  connection.send("DELETE FROM session");
  connection.warn("all tokens are revoked; create new ones with: stepctl token add");
}

/// It ends no session that holds the lock: that may be `stepd --move-jobs`.
void create_store(Connection& connection) try {
  begin_transaction(connection);
  connection.send("SET LOCAL lock_timeout = '10s'");
  lock_store(connection);
  if (!find_store(connection)) {
    create_schema(connection);
    write_first_log_row(connection, 1, {});
  }
  connection.query("COMMIT");
} catch (const DatabaseError& error) {
  if (!is_lock_timeout(error)) throw;
  throw StoreError(StoreError::Kind::away,
                   "PostgreSQL at " + describe(connection.url()) +
                       ": another stepd is creating the store, or moving jobs into it. Wait for "
                       "it, or end it if it hangs");
}

void end_all_hosts(CommitLog::Transaction& transaction) {
  std::vector<Epoch> ended;
  for (const Row& row : transaction.connection().query("DELETE FROM host RETURNING epoch")) {
    ended.push_back(row.get<Epoch>(0));
  }
  clear_up_after(transaction, ended);
}

std::optional<std::string> running_host(Connection& connection) {
  const Rows running = connection.query(
      std::string("SELECT name FROM host WHERE beat_at + lease > ") + database_now);
  return running.empty() ? std::nullopt : std::optional(running.front().get<std::string>(0));
}

/// An older host would resume a job and leave its bodies paused, so none may run (N10). One whose
/// lease is over has ended its calls (N4).
void migrate_store(Connection& connection) {
  CommitLog(connection).write_as_nobody([&](CommitLog::Transaction& transaction) {
    const auto store = find_store(connection);
    if (!store || store->version == schema_version()) return transaction.discard();
    if (const auto host = running_host(connection)) {
      throw StoreError(StoreError::Kind::away,
                       "PostgreSQL at " + describe(connection.url()) +
                           ": the store must be migrated from schema version " +
                           std::to_string(store->version) + ", and host " + *host +
                           " still runs an older stepd. Stop all hosts of the older version");
    }
    // Autovacuum gives way only to a session that has waited for `deadlock_timeout`, one second.
    connection.send("SET LOCAL lock_timeout = '1500ms'");
    set_replica_identities(connection, store->version);
    end_all_hosts(transaction);
    migrate_schema(connection, store->version);
  });
}

/// The hosts on record are the original's. It may have used higher numbers since the copy was made.
void take_over_copy(Connection& connection, const PostgresOptions& options) {
  CommitLog(connection).write_as_nobody([&](CommitLog::Transaction& transaction) {
    const auto store = find_store(connection);
    if (!store || !store->is_copy) return transaction.discard();
    if (!options.is_moved) require_harmless_copy(connection);
    set_replica_identities(connection, store->version);
    if (!options.keeps_tokens) revoke_stale_tokens(connection);
    transaction.raise_numbers();
    renew_mark(connection);
    if (store->version == schema_version()) note_restore(connection);
    end_all_hosts(transaction);
  });
}

}  // namespace

void require_usable(const std::string& url, const PostgresOptions& options) {
  Connection connection({.url = url});
  require_fit_server(connection, options.needs_fsync);
  const auto store = find_store(connection);
  if (store && store->is_copy && !options.is_moved) require_harmless_copy(connection);
}

bool open_store(Connection& connection, const PostgresOptions& options) {
  require_fit_server(connection, options.needs_fsync);
  const auto store = find_store(connection);
  if (!store) create_store(connection);
  const bool is_copy = store && store->is_copy;
  if (is_copy) take_over_copy(connection, options);
  // The server is silent while it builds an index of a large table.
  Connection patient({.url = connection.url(), .silence_max = std::chrono::hours(1)});
  if (store && store->version < schema_version()) {
    auto migration = std::async(std::launch::async, [&patient] { migrate_store(patient); });
    while (migration.wait_for(std::chrono::milliseconds(500)) != std::future_status::ready) {
      report_migration_blocker(connection);
    }
    migration.get();
  }
  // An older schema cannot record the restore, and a physical backup does not look like a copy.
  if (is_copy ? store->version < schema_version() : options.is_moved) {
    CommitLog(patient).write_as_nobody([&](CommitLog::Transaction&) { note_restore(patient); });
  }
  return is_copy;
}

std::int64_t require_stopped_hosts(Connection& connection) {
  if (const auto host = running_host(connection)) {
    throw StoreError(StoreError::Kind::broken,
                     "PostgreSQL at " + describe(connection.url()) +
                         ": the store is in use by host " + *host +
                         ". Stop all hosts; if one was killed, wait until its lease ends");
  }
  return connection.query("SELECT max(number) FROM commit_log").front().get<std::int64_t>(0);
}

void hand_back(Connection& connection, std::int64_t last_commit, std::uint32_t version) {
  CommitLog(connection).write_as_nobody([&](CommitLog::Transaction& transaction) {
    if (require_stopped_hosts(connection) != last_commit) {
      throw StoreError(StoreError::Kind::broken,
                       "PostgreSQL at " + describe(connection.url()) +
                           ": a host has run meanwhile. Keep all hosts stopped, and try again");
    }
    end_all_hosts(transaction);
    revert_schema(connection, version);
  });
}

}  // namespace stepd::storage::postgres
