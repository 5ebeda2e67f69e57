#include "storage/move/move_jobs.hpp"

#include "storage/move/store_copy.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/postgres/transaction.hpp"
#include "storage/sqlite/disk/log_rewrite.hpp"
#include "storage/sqlite/folder_lock.hpp"
#include "storage/sqlite/job_file.hpp"
#include "storage/sqlite/journal_writer.hpp"
#include "storage/sqlite/move_mark.hpp"
#include "storage/sqlite/schema.hpp"
#include "storage/sqlite/sqlite_reader.hpp"
#include "storage/sqlite/sqlite_store.hpp"

/// The folder's mark says what the database may hold:
///
///   none ──mark──▶ unfinished ──COMMIT of the copy──▶ finished
///   none ◀──COMMIT of the drop── unfinished ◀──take back── finished
///
/// While it is unfinished the database decides, under the store's lock, which also waits for a
/// transaction that a killed command has left in flight.
namespace stepd::storage {
namespace {

namespace fs = std::filesystem;
using sqlite::Database;
using sqlite::MoveMark;

constexpr const char* select_target = R"(
SELECT concat_ws('/', (SELECT system_identifier FROM pg_control_system()),
  (SELECT oid FROM pg_database WHERE datname = current_database()), current_schema()))";

/// A role's own time limits are for ordinary work. The server ends a move whose machine is gone.
constexpr const char* set_move_limits = R"(
SELECT set_config('lock_timeout', '30s', true), set_config('statement_timeout', '0', true),
  set_config('idle_in_transaction_session_timeout', '10min', true),
  set_config('synchronous_commit', 'on', true), set_config('jit', 'off', true))";

constexpr const char* select_moved_counts = R"(
SELECT count(*), count(*) FILTER (WHERE settled_at IS NULL), (SELECT count(*) FROM message),
  (SELECT count(*) FROM token), (SELECT count(*) FROM audit) FROM job)";

[[noreturn]] void refuse_move(const std::string& message) {
  throw StoreError(StoreError::Kind::broken, message);
}

void require_job_file(const fs::path& folder) {
  std::error_code unreadable;
  if (fs::exists(sqlite_file(folder), unreadable)) return;
  refuse_move("there are no jobs in " + folder.string() +
              "; name the folder that has them (--state-dir)");
}

std::optional<MoveMark> mark_in(const fs::path& folder) {
  std::error_code unreadable;
  if (!fs::exists(sqlite_file(folder), unreadable)) return std::nullopt;
  Database jobs(sqlite_file(folder), Database::Access::read);
  return sqlite::move_mark(jobs);
}

void set_mark(const fs::path& folder, MoveMark mark, bool is_finished) {
  mark.is_finished = is_finished;
  Database jobs(sqlite::with_rewritten_log(sqlite_file(folder)), Database::Access::write);
  sqlite::write_move_mark(jobs, mark);
}

/// The database in a transaction that has the store's lock.
class Target {
 public:
  explicit Target(const std::string& url)
      : place_(postgres::describe(url)),
        connection_({.url = url, .silence_max = std::chrono::minutes(10)}) {
    connection_.send("BEGIN ISOLATION LEVEL READ COMMITTED");
    connection_.send(postgres::commit_durably);
    connection_.send(set_move_limits);
    postgres::lock_store(connection_);
    identity_ = connection_.query(select_target).front().get<std::string>(0);
    store_ = postgres::find_store(connection_);
  }

  [[nodiscard]] postgres::Connection& connection() { return connection_; }
  [[nodiscard]] const std::string& place() const { return place_; }
  [[nodiscard]] const std::string& identity() const { return identity_; }
  [[nodiscard]] bool holds(const MoveMark& mark) const {
    return store_ && store_->moved_from == mark.id;
  }
  [[nodiscard]] bool was_joined() const { return store_ && store_->was_joined; }

  /// Throws unless this is the database of the mark, and its state fits the mark.
  void require_target_of(const fs::path& folder, const MoveMark& mark) const {
    if (mark.target != identity_) {
      refuse_move("the move of " + folder.string() + " goes to PostgreSQL at " + mark.place +
                  ", and " + place_ + " is another database or schema: name the first one");
    }
    if (!mark.is_finished || holds(mark)) return;
    refuse_move("PostgreSQL at " + place_ + " no longer holds the jobs that were moved from " +
                folder.string() +
                ", and they may have run there: restore a backup of the database");
  }

  /// Drops a store that no host has joined and nothing was moved into.
  void make_empty() {
    if (!store_) return;
    if (store_->was_joined || store_->moved_from) {
      refuse_move("PostgreSQL at " + place_ +
                  " already holds a store, and two cannot be merged: name an empty database or "
                  "schema");
    }
    postgres::drop_schema(connection_);
  }

 private:
  std::string place_;
  postgres::Connection connection_;
  std::string identity_;
  std::optional<postgres::StoreRow> store_;
};

/// Does what a start does: it refuses a copied folder (D7), migrates the file, and puts the journal
/// rows of a killed daemon into their table.
MoveMark prepare_and_mark(const fs::path& folder, const Target& target) {
  sqlite::JobFile file(sqlite_file(folder), {.prewrite_wal = false});
  Database& jobs = file.database();
  sqlite::JournalWriter journal(jobs);
  sqlite::TransactionWords words(jobs);
  {
    sqlite::Transaction filing(words, sqlite::Transaction::Kind::write);
    journal.file_all();
    filing.commit();
  }
  MoveMark mark{.id = jobs.text("SELECT hex(randomblob(16))"),
                .target = target.identity(),
                .place = target.place()};
  sqlite::write_move_mark(jobs, mark);
  return mark;
}

void copy_and_compare(const fs::path& folder, const MoveMark& mark,
                      postgres::Connection& connection) {
  Database jobs(sqlite_file(folder), Database::Access::read);
  if (jobs.number("PRAGMA user_version") != sqlite::migrations().back().version) {
    refuse_move("another version of stepd began the move of " + folder.string() +
                ": take it back (--take-back-jobs URL), then move again");
  }
  const auto lineage = static_cast<std::uint64_t>(jobs.number("SELECT lineage FROM host"));
  postgres::create_schema(connection, {lineage}, mark.id);
  connection.send("UPDATE store SET restored_at = $1", jobs.number("SELECT restored_at FROM host"));
  const Installation names = SqliteReader(folder, 1).installation();
  connection.send("UPDATE store SET installation = $1, client = $2", names.id, names.client);
  const postgres::Totals totals = move::copy_store(folder, connection);
  postgres::write_first_log_row(connection, jobs.number("SELECT epoch FROM host") + 1, totals);
  connection.query("ANALYZE job, journal, child, event, message, letter, permit, audit");
  move::compare_stores(folder, connection);
}

void record_first_retention(const RetentionPeriods& stated, postgres::Connection& connection) {
  if (!connection.query("SELECT kind FROM retention").empty()) return;
  for (const auto& [kind, period] : stated) {
    connection.send("INSERT INTO retention VALUES ($1, $2)", kind, period.count());
  }
}

}  // namespace

MoveReport move_jobs(const fs::path& folder, const std::string& url,
                     const RetentionPeriods& stated) {
  require_job_file(folder);
  const sqlite::FolderLock lock(folder);
  const std::optional<MoveMark> earlier = mark_in(folder);
  Target target(url);
  if (earlier) target.require_target_of(folder, *earlier);
  if (earlier && target.holds(*earlier)) {
    set_mark(folder, *earlier, true);
    return {.place = target.place(), .was_done_before = true};
  }
  target.make_empty();
  const MoveMark mark = earlier ? *earlier : prepare_and_mark(folder, target);
  MoveReport report{.place = target.place()};
  try {
    copy_and_compare(folder, mark, target.connection());
    record_first_retention(stated, target.connection());
    target.connection()
        .query(select_moved_counts)
        .front()
        .read(0, report.jobs, report.unsettled_jobs, report.messages, report.tokens,
              report.audit_rows);
    target.connection().query("COMMIT");
  } catch (const postgres::DatabaseError& error) {
    throw StoreError(error.kind, std::string(error.what()) +
                                     ". The move is not finished: run it again, or undo it with "
                                     "`stepd --take-back-jobs URL`");
  }
  set_mark(folder, mark, true);
  return report;
}

bool take_back_jobs(const fs::path& folder, const std::string& url) {
  require_job_file(folder);
  const sqlite::FolderLock lock(folder);
  const std::optional<MoveMark> mark = mark_in(folder);
  if (!mark) return false;
  Target target(url);
  target.require_target_of(folder, *mark);
  if (target.holds(*mark)) {
    if (target.was_joined()) {
      set_mark(folder, *mark, true);
      refuse_move("a host has joined the store at " + target.place() +
                  ", so the jobs may have run there and cannot be taken back: go on with --store");
    }
    set_mark(folder, *mark, false);
    postgres::drop_schema(target.connection());
    target.connection().query("COMMIT");
  }
  Database jobs(sqlite::with_rewritten_log(sqlite_file(folder)), Database::Access::write);
  sqlite::remove_move_mark(jobs);
  return true;
}

std::optional<MovedFolder> moved_folder(const fs::path& folder) {
  const std::optional<MoveMark> mark = mark_in(folder);
  if (!mark) return std::nullopt;
  return MovedFolder{.place = mark->place, .is_finished = mark->is_finished};
}

void require_moved_to(const fs::path& folder, const std::string& url) {
  const std::optional<MoveMark> mark = mark_in(folder);
  if (!mark) return;
  postgres::Connection connection({.url = url});
  const std::optional<postgres::StoreRow> store = postgres::find_store(connection);
  if (store && store->moved_from == mark->id) return;
  if (!mark->is_finished) {
    Database jobs(sqlite_file(folder), Database::Access::read);
    sqlite::refuse_if_moved(jobs);
  }
  refuse_move("the jobs of " + folder.string() + " were moved to PostgreSQL at " + mark->place +
              ", and " + postgres::describe(url) +
              " does not hold them: name their database, or another state folder (--state-dir)");
}

}  // namespace stepd::storage
