#include "storage/postgres/commit_log.hpp"

#include <algorithm>
#include <string>
#include <thread>
#include <tuple>
#include <utility>

#include "model/assertion.hpp"
#include "storage/postgres/failures/lock_holders.hpp"
#include "storage/postgres/failures/sqlstates.hpp"
#include "storage/postgres/schema.hpp"
#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {
namespace {

constexpr int attempts_max = 6;
constexpr std::int64_t gap_after_restart = 1'000'000'000;
constexpr std::int64_t clock_lead_min = 100'000;
constexpr std::chrono::milliseconds pause_before_asking_again{100};
constexpr const char* failover_warning =
    "the server has been promoted or recovered. Unless it was a synchronous standby, it may lack "
    "the newest jobs, which get new idempotency keys if you submit them again";
constexpr const char* switch_warning =
    "the database was switched to a copy, which is now the store. Never start a host on the old "
    "one: its jobs would run twice";
/// The first statements share a round trip with the lock, so only the server sees the wait.
constexpr const char* age_of_transaction =
    "(date_part('epoch', clock_timestamp() - now()) * 1000000)::bigint";

/// The connection has ended, and the server has not said that a statement failed.
bool is_unanswered(const DatabaseError& error) {
  return error.kind == StoreError::Kind::away && error.state.empty();
}

[[noreturn]] void refuse_empty_log(const Connection& connection) {
  throw StoreError(StoreError::Kind::damaged,
                   "PostgreSQL at " + describe(connection.url()) +
                       ": the table commit_log is empty. Restore a whole dump");
}

[[noreturn]] void give_up_writing(const Connection& connection, const char* fact) {
  throw StoreError(StoreError::Kind::away,
                   "PostgreSQL at " + describe(connection.url()) + " cannot be used: " + fact);
}

/// The rows are those that the function `read_log` returns for epoch 0.
LogTail tail_in(const Connection& connection, const Rows& rows) {
  if (rows.empty()) refuse_empty_log(connection);
  LogTail tail;
  for (const Row& row : rows) tail.take(read_log_row(row));
  return tail;
}

}  // namespace

Totals read_totals(Connection& connection) {
  const std::string select = std::string("SELECT ") + log_columns + " FROM read_log(0, 0, 0, 0)";
  return tail_in(connection, connection.query(select)).totals();
}

CommitLog::Transaction::Transaction(CommitLog& log, Epoch epoch, Access access)
    : log_(log), epoch_(epoch), access_(access) {
  begin_transaction(log.connection_, Snapshot::per_statement, Plans::generic);
  unread_ = log.send_begin(epoch, access);
  server_ = log.connection_.send(std::string("SELECT ") + server_start + ", " + database_now +
                                     ", " + age_of_transaction + lock_holder_settings,
                                 epoch, log.silence_max_ms_);
  log.connection_.set_holds_lock(true);
}

CommitLog::Transaction::~Transaction() {
  log_.connection_.roll_back();
  log_.connection_.set_holds_lock(false);
  const std::lock_guard guard(log_.lock_use_mutex_);
  log_.lock_use_.waited += waited_;
  if (!has_row_ && !is_too_narrow_) return;
  if (is_too_narrow_) ++log_.lock_use_.repeated;
  ++log_.lock_use_.acquisitions;
  if (access_ != Access::store) ++log_.lock_use_.shared;
  if (access_ != Access::jobs) log_.lock_use_.held += age() - locked_at_;
}

std::chrono::microseconds CommitLog::Transaction::age() const {
  return std::chrono::floor<std::chrono::microseconds>(std::chrono::steady_clock::now() -
                                                       began_at_);
}

LockUse CommitLog::lock_use() const {
  const std::lock_guard guard(lock_use_mutex_);
  return lock_use_;
}

LogRow& CommitLog::Transaction::row() {
  await_permit_lock();
  if (has_row_) return row_;
  if (server_.empty()) connection().sync();
  if (epoch_ == Epoch{}) {
    const LogTail tail = tail_in(connection(), unread_);
    row_ = tail.next_exclusive_row();
    row_.place.server = tail.anchor().server;
  } else {
    log_.take_unread(unread_, epoch_);
    const LogTail& tail = log_.tail_;
    row_ = access_ == Access::store ? tail.next_exclusive_row()
                                    : tail.next_shared_row(log_.host_number_);
    row_.place.server = tail.anchor().server;
  }
  has_row_ = true;
  // The server's clock may be set during the wait.
  waited_ = std::clamp(std::chrono::microseconds(server_.front().get<std::int64_t>(2)), {}, age());
  locked_at_ = waited_;
  const auto server = server_.front().get<std::int64_t>(0);
  if (server != log_.checked_server_) require(Access::store);
  if (std::exchange(row_.place.server, server) != server) raise_numbers();
  row_.place.epoch = epoch_;
  return row_;
}

/// The session has the store's lock already, so it gets that again at once. The holder of the
/// permit lock never waits for a job or a key, so this wait cannot deadlock.
void CommitLog::Transaction::take_permit_lock() {
  engine::assert_that(access_ == Access::jobs, {}, "a write takes one lock beside the store's");
  await_lock();
  access_ = Access::permits;
  const std::string select_age = std::string("SELECT ") + age_of_transaction;
  const Rows before = connection().send(select_age);
  unread_ = log_.send_begin(epoch_, access_);
  permit_wait_.emplace(before, connection().send(select_age));
}

/// The log is read again, because it has the numbers that the lock's last holder has used.
void CommitLog::Transaction::await_permit_lock() {
  if (!permit_wait_) return;
  const auto [before, after] = *permit_wait_;
  permit_wait_.reset();
  if (after.empty()) connection().sync();
  const auto age_in = [this](const Rows& rows) {
    return std::clamp(std::chrono::microseconds(rows.front().get<std::int64_t>(0)), {}, age());
  };
  locked_at_ = age_in(after);
  waited_ += locked_at_ - std::min(locked_at_, age_in(before));
  log_.tail_.keep_only_changes(row_);
  log_.take_unread(unread_, epoch_);
  log_.tail_.move_behind(row_);
}

/// A restored backup knows nothing of later restarts, but the clock does. A commit raises the
/// numbers by about 64 at most, and fewer than 15,000 commits follow each other in a second, so
/// they rise more slowly than microseconds. The fixed gap is for a clock that is behind.
void CommitLog::Transaction::raise_numbers() {
  require(Access::store);
  LogRow& raised = row();
  if (std::exchange(is_raised_, true)) return;
  const auto clock = server_.front().get<std::int64_t>(1);
  std::int64_t& last = raised.place.number;
  last = clock > last + clock_lead_min ? clock : last + gap_after_restart;
  raised.totals.last_number += gap_after_restart;
}

void CommitLog::limit_silence(engine::Duration limit) {
  using std::chrono::milliseconds;
  const auto bounded = std::clamp<milliseconds>(std::chrono::ceil<milliseconds>(limit),
                                                std::chrono::seconds(3), std::chrono::hours(1));
  silence_max_ms_ = std::to_string(bounded.count());
}

/// The content is to blame if it fails twice, and the server takes a trial write after each time.
void CommitLog::write(Epoch epoch, const Work& work, Access needed) try {
  for (bool is_repeated = false;; is_repeated = true) {
    try {
      share_.before_write();
      const Access first =
          is_repeated || !may_share() ? Access::store : sharing_.choose(needed, tail_);
      return share_.after_write(write_or_fail(epoch, work, first));
    } catch (const DatabaseError& error) {
      if (epoch == Epoch{} || !may_concern_one_record(error.state)) throw;
      require_writable(epoch);
      if (is_repeated) throw DatabaseError(StoreError::Kind::refused, error.what(), error.state);
    }
  }
} catch (const StoreError& error) {
  if (error.kind == StoreError::Kind::away) is_writing_in_doubt_ = true;
  throw;
}

/// Writes rows that belong to no job, and rolls them back.
void CommitLog::require_writable(Epoch epoch) try {
  const auto work = [this](Transaction& trial) {
    insert_log_row(connection_, trial.row());
    connection_.query("INSERT INTO journal (job, number, at, bytes) VALUES (0, 0, 0, '')");
    trial.discard();
  };
  std::ignore = write_or_fail(epoch, work, Access::store);
  is_writing_in_doubt_ = false;
} catch (const DatabaseError& error) {
  if (error.kind == StoreError::Kind::full) is_writing_in_doubt_ = false;
  if (error.kind != StoreError::Kind::refused) throw;
  throw DatabaseError(StoreError::Kind::away, error.what(), error.state);
}

/// Returns the access with which the work has succeeded. Each further attempt is exclusive, so it
/// also waits for a lost session of this host to end.
Access CommitLog::write_or_fail(Epoch epoch, const Work& work, Access access) {
  for (int attempt = 1;; ++attempt, access = Access::store) {
    const bool is_last = attempt == attempts_max;
    Transaction transaction(*this, epoch, access);
    try {
      work(transaction);
      if (commit(transaction)) return access;
      if (is_last) give_up_writing(connection_, "the connection is lost at every commit");
    } catch (const AccessTooNarrow&) {
      engine::assert_that(access != Access::store, {}, "an exclusive write may touch every row");
      sharing_.note_repeat();
      transaction.is_too_narrow_ = true;
    } catch (const DatabaseError& error) {
      if (is_lock_timeout(error)) {
        if (!transaction.has_row_) transaction.waited_ = transaction.age();
        end_frozen_sessions(connection_, epoch);
        if (!is_last) continue;
        give_up_writing(connection_,
                        "another session holds a lock on the store for seconds. Look at "
                        "pg_stat_activity; it may wait for a synchronous standby");
      }
      // If the server answered a moment ago, only the session may have ended. After a lost answer
      // to COMMIT, which only `write_as_nobody` lets through, the work may not be repeated.
      const bool is_session_lost = is_unanswered(error) && !transaction.server_.empty();
      if (!is_session_lost || epoch == Epoch{} || is_last) throw;
      connection_.warn(std::string("a write lost its session and is repeated: ") + error.what());
    }
  }
}

/// False: the connection was lost, and nothing is stored.
bool CommitLog::commit(Transaction& transaction) {
  LogRow& row = transaction.row();
  if (transaction.is_discarded_) return true;
  row.news = std::move(transaction.news_);
  if (row.is_shared()) tail_.keep_only_changes(row);
  const LogPlace place = row.place;
  try {
    append(row, transaction.access());
  } catch (const DatabaseError& error) {
    if (!is_unanswered(error) || place.epoch == Epoch{}) throw;
    connection_.warn(std::string("a commit lost its session and is checked: ") + error.what());
    return is_committed(place);
  }
  return true;
}

void CommitLog::append(const LogRow& row, Access access) {
  engine::assert_that(row.place.epoch == Epoch{} || row.place.number > tail_.anchor().number, {},
                      "a write follows the last row of the commit log that its host has read");
  insert_log_row(connection_, row);
  if (row.place.epoch != Epoch{}) prune(row.ordinal);
  // Work that belongs to no epoch starts no calls, and may meet an older schema.
  std::optional<Rows> restore;
  if (row.place.epoch != Epoch{} && row.place.server != checked_server_) {
    restore = note_failover(connection_);
  }
  connection_.query("COMMIT");
  if (restore) {
    take_restore(*restore);
    checked_server_ = row.place.server;
  }
  if (includes(access, Access::claims)) fencing_token_ = row.place.number;
  sharing_.note_commit(access);
  take(row);
}

void CommitLog::take_restore(const Rows& noted) {
  restored_at_ = noted.front().get<std::int64_t>(0);
  if (noted.front().get<bool>(1)) connection_.warn(failover_warning);
}

/// It deletes only from the start of the log, so a host whose anchor is left has missed no row.
void CommitLog::prune(std::int64_t ordinal) {
  const std::int64_t step = std::max<std::int64_t>(1, rows_kept_ / 100);
  if (ordinal <= rows_kept_ || ordinal / step == tail_.anchor_ordinal() / step) return;
  connection_.send(R"sql(
WITH oldest AS MATERIALIZED (SELECT number, ordinal FROM commit_log ORDER BY number LIMIT $1)
DELETE FROM commit_log WHERE number = ANY (ARRAY(
  SELECT number FROM oldest
  WHERE number <= (SELECT max(number) FROM oldest WHERE ordinal BETWEEN 1 AND $2))))sql",
                   4 * (step + engine::JobIdSource::hosts_max), ordinal - rows_kept_);
}

/// COMMIT is sent only while the lock is held, so the transaction is over when another one gets the
/// lock exclusively. The void row shows that this server is the primary, and that a synchronous
/// standby has all rows before it.
bool CommitLog::is_committed(const LogPlace& place) {
  unanswered_ = place;
  while (true) {
    try {
      try {
        Transaction check(*this, place.epoch, Access::store);
        append(check.row(), Access::store);
        return !std::exchange(unanswered_, std::nullopt).has_value();
      } catch (const DatabaseError& error) {
        if (!is_lock_timeout(error)) throw;
        end_frozen_sessions(connection_, place.epoch);
      }
    } catch (const StoreError& error) {
      if (error.is_for_good() || error.kind == StoreError::Kind::fenced) throw;
      std::this_thread::sleep_for(pause_before_asking_again);
    }
  }
}

void CommitLog::read(Epoch epoch) {
  if (is_writing_in_doubt_) require_writable(epoch);
  const LogPlace seen = tail_.anchor();
  const Rows unread = connection_.send(
      std::string("SELECT ") + log_columns + " FROM read_log_of_host($1, $2, $3, $4, $5)", epoch,
      seen.number, seen.epoch, seen.server, tail_.cursors());
  // A pooler can switch the database without ending the connection.
  const Rows here = connection_.query(std::string("SELECT concat_ws('/', ") + server_start + R"sql(,
  oid, 'commit_log'::regclass::oid) FROM pg_database WHERE datname = current_database())sql");
  take_unread(unread, epoch);
  const auto location = here.front().get<std::string_view>(0);
  if (location != location_ && is_store_copied(connection_)) adopt_copy(epoch);
  location_ = location;
}

/// Like every write, this one is fenced unless the copy has the host and the last row it has read.
void CommitLog::adopt_copy(Epoch epoch) {
  write(epoch, [this](Transaction& transaction) {
    transaction.raise_numbers();
    renew_mark(connection_);
  });
  connection_.warn(switch_warning);
}

/// Work that belongs to no epoch may meet an older schema, which has only `begin_write`.
Rows CommitLog::send_begin(Epoch epoch, Access access) {
  static_assert(static_cast<int>(Access::store) == 3, "the function in the schema repeats it");
  const std::string select = std::string("SELECT ") + log_columns;
  if (epoch == Epoch{}) return connection_.send(select + " FROM begin_write(0, 0, 0, 0)");
  const LogPlace& seen = tail_.anchor();
  return connection_.send(select + " FROM begin_write_of_host($1, $2, $3, $4, $5, $6)", epoch,
                          seen.number, seen.epoch, seen.server, tail_.cursors(), access);
}

void CommitLog::take_unread(const Rows& rows, Epoch own) {
  for (const Row& each : rows) {
    const LogRow row = read_log_row(each);
    if (row.place.epoch != own) {
      share_.note_row_of(row.place.epoch);
      sharing_.note_other_writer();
    }
    take(row);
  }
}

void CommitLog::take(const LogRow& row) {
  if (row.place.epoch == Epoch{}) checked_server_ = 0;  // `stepd --moved` may have written it.
  if (row.news && row.place == unanswered_) unanswered_.reset();
  if (row.news && listener_) listener_(row.place.epoch, *row.news);
  tail_.take(row);
}

}  // namespace stepd::storage::postgres
