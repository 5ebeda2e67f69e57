#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <utility>

#include "storage/hosts.hpp"
#include "storage/postgres/failures/lock_share.hpp"
#include "storage/postgres/sharing/log_tail.hpp"
#include "storage/postgres/sharing/sharing_policy.hpp"
#include "storage/postgres/write_transaction.hpp"

namespace stepd::storage::postgres {

/// As of the last commit. It also sends what is queued.
[[nodiscard]] Totals read_totals(Connection& connection);

/// Runs the write transactions of one host, and reads those of the others (N2, N7, N21). One
/// thread at a time.
class CommitLog {
 public:
  static constexpr std::int64_t rows_kept_default = 100'000;

  class Transaction;
  /// It is run again after a lock timeout, a lost connection or AccessTooNarrow, so it must keep
  /// nothing.
  using Work = std::function<void(Transaction&)>;
  /// Gets the news of each committed row once, the host's own rows included. The news of one job
  /// come in order.
  using Listener = std::function<void(Epoch writer, const LogNews& news)>;

  explicit CommitLog(Connection& connection, Listener listener = {},
                     std::int64_t rows_kept = rows_kept_default, bool shares_eagerly = false)
      : connection_(connection),
        listener_(std::move(listener)),
        rows_kept_(rows_kept),
        sharing_(rows_kept, shares_eagerly) {}

  /// Shared writes need the host's number, which no other living host has.
  void set_host_number(std::uint32_t number) { host_number_ = number; }
  /// Returns false if the next write is exclusive, whatever it needs.
  [[nodiscard]] bool may_share() const { return checked_server_ != 0 && sharing_.has_company(); }

  /// Commits the work with a log row, unless the work discards it. If the answer to the commit is
  /// lost, it blocks until it knows the result (N12); should that end with `fenced` or `broken`,
  /// the commit may stand. It throws `refused` only if the server takes other writes (N18).
  /// The transaction has the access that is `needed`, or more.
  void write(Epoch epoch, const Work& work, Access needed = Access::store);
  /// The same for work that belongs to no epoch, and reads no news. After `away` the commit may
  /// stand. If it commits, reading goes on from its row.
  void write_as_nobody(const Work& work) { write(Epoch{}, work); }

  /// Reads the rows that are new, without the lock. Throws `fenced` like `write`. After a write has
  /// thrown `away`, it throws that too until the server takes writes again. If the database was
  /// switched to a copy that has all rows read so far, that copy becomes the original (D7).
  void read(Epoch epoch);

  /// The server ends the session if the host holds the lock and is silent for so long (N17).
  void limit_silence(engine::Duration limit);

  /// As of the last row that was read or written.
  [[nodiscard]] const Totals& totals() const { return tail_.totals(); }
  /// Returns the number of its last row that had the claim lock or was exclusive. Such writes run
  /// one at a time, so their numbers rise across hosts (N5).
  [[nodiscard]] std::int64_t fencing_token() const { return fencing_token_; }
  /// Any thread may ask.
  [[nodiscard]] LockUse lock_use() const;
  /// Takes the committed result of `note_failover`.
  void take_restore(const Rows& noted);
  /// See Store::restored_at.
  [[nodiscard]] TimePoint restored_at() const {
    return TimePoint(engine::Duration(restored_at_.load()));
  }

 private:
  [[nodiscard]] Rows send_begin(Epoch epoch, Access access);
  void take_unread(const Rows& rows, Epoch own);
  void take(const LogRow& row);
  void adopt_copy(Epoch epoch);
  [[nodiscard]] Access write_or_fail(Epoch epoch, const Work& work, Access access);
  void require_writable(Epoch epoch);
  [[nodiscard]] bool commit(Transaction& transaction);
  void append(const LogRow& row, Access access);
  void prune(std::int64_t ordinal);
  [[nodiscard]] bool is_committed(const LogPlace& place);

  Connection& connection_;
  Listener listener_;
  std::int64_t rows_kept_;
  LockShare share_{connection_};
  SharingPolicy sharing_;
  std::uint32_t host_number_ = 0;
  LogTail tail_;
  std::int64_t fencing_token_ = 0;
  std::optional<LogPlace> unanswered_;  // a commit whose answer was lost, until its row is read
  std::string silence_max_ms_ = "6000";
  std::string location_;  // It names the server's run and the tables last found to be no copy.
  bool is_writing_in_doubt_ = false;
  std::int64_t checked_server_ = 0;  // `restored_at_` was read from this `LogPlace::server`.
  std::atomic<std::int64_t> restored_at_ = 0;
  mutable std::mutex lock_use_mutex_;
  LockUse lock_use_;
};

class CommitLog::Transaction final : public WriteTransaction {
 public:
  Transaction(CommitLog& log, Epoch epoch, Access access);
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;
  ~Transaction() override;

  [[nodiscard]] Connection& connection() override { return log_.connection_; }
  [[nodiscard]] Epoch epoch() const override { return epoch_; }
  [[nodiscard]] Access access() const override { return access_; }
  void take_permit_lock() override;
  [[nodiscard]] Totals& totals() override { return row().totals; }
  [[nodiscard]] LogNews& news() override { return news_; }
  void discard() override { is_discarded_ = true; }

  /// Waits for the lock and reads the log, unless that is done.
  void await_lock() { static_cast<void>(row()); }
  /// Of the log row that it will write.
  [[nodiscard]] std::int64_t number() { return row().place.number; }
  /// Raises the numbers above all that a lost history of this store may have used (N13).
  void raise_numbers();

 private:
  friend class CommitLog;
  [[nodiscard]] LogRow& row();
  void await_permit_lock();
  [[nodiscard]] std::chrono::microseconds age() const;

  CommitLog& log_;
  Epoch epoch_;
  Access access_;
  const std::chrono::steady_clock::time_point began_at_ = std::chrono::steady_clock::now();
  std::chrono::microseconds waited_{};     // This is the wait for the lock, also if it timed out.
  std::chrono::microseconds locked_at_{};  // This is its age when it had all its locks.
  /// These are its ages before and after a request for the permit lock, until they have been read.
  std::optional<std::pair<Rows, Rows>> permit_wait_;
  Rows server_;
  Rows unread_;
  LogRow row_;
  LogNews news_;
  bool has_row_ = false;
  bool is_raised_ = false;
  bool is_discarded_ = false;
  bool is_too_narrow_ = false;
};

}  // namespace stepd::storage::postgres
