#pragma once

#include <array>
#include <optional>

#include "storage/erasure.hpp"
#include "storage/exchange.hpp"
#include "storage/retention.hpp"
#include "storage/sqlite/claimed_jobs.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/sqlite/due_jobs.hpp"
#include "storage/sqlite/exchange_removal.hpp"
#include "storage/sqlite/job_columns.hpp"
#include "storage/sqlite/journal_writer.hpp"
#include "storage/sqlite/kept_jobs.hpp"
#include "storage/sqlite/letter_removal.hpp"
#include "storage/sqlite/logs/log_rows.hpp"
#include "storage/sqlite/needed_types.hpp"
#include "storage/sqlite/pieces/piece_rows.hpp"
#include "storage/sqlite/recent_broods.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// Writes jobs within a transaction of the caller's, who ends it with `keep` or `undo`.
class JobWriter final : public DerivationRows, public RemovalRows, public ErasureRows {
 public:
  explicit JobWriter(Database& database);

  void insert(const NewJob& job) override;
  void insert(const engine::ImportedJob& job, TimePoint now);
  [[nodiscard]] ChangeResult apply(const Change& change, Exchange& exchange);
  [[nodiscard]] std::optional<Standing> standing(JobId id);
  void add_tag(JobId id, const std::string& tag) { insert_tag_.run(id.value, tag); }
  void move_waits(TimePoint now, engine::Duration leap);
  std::size_t offer(const std::string& type, TimePoint now, std::size_t limit);
  std::size_t expire(const Expiry& expiry, std::size_t limit);
  [[nodiscard]] ErasureProgress erase(std::span<const RecordId> records);

  /// The last thing written before the commit.
  void write_rest();
  void keep();
  void undo();

  [[nodiscard]] ClaimedJobs& claimed() { return claimed_; }
  [[nodiscard]] RecentBroods& broods() { return broods_; }
  [[nodiscard]] DueJobs& due() { return due_; }
  [[nodiscard]] NeededTypes& types() { return types_; }
  [[nodiscard]] KeptJobs& kept() { return kept_; }
  [[nodiscard]] LogRows& logs() { return logs_; }
  [[nodiscard]] PieceRows& pieces() { return pieces_; }
  [[nodiscard]] JournalWriter& journal() { return journal_; }

 private:
  std::optional<JobOutline> outline(JobId id) override;
  std::vector<DerivedRow> derived(JobId origin) override;
  std::optional<JobId> undone_by(JobId undo) override;
  std::vector<JobId> relying_on(JobId origin) override;
  std::optional<Duplicate> duplicate_of(const NewJob& job) override;
  void copy_compensation_blobs(JobId origin, JobId undo) override;
  void share_key(JobId origin, JobId rerun) override;
  void move_events(JobId origin, JobId rerun) override {
    move_events_.run(origin.value, rerun.value);
  }
  void clear_attention(JobId id) override { clear_attention_.run(id.value); }
  void remove_derived(JobId origin) override { delete_derived_.run(origin.value); }

  void remove(JobId id, TimePoint at) override;
  std::vector<JobId> orphans(std::size_t limit) override { return kept_.orphans(limit); }
  void make_ordinary(JobId id) override;
  [[nodiscard]] bool has_room() const override { return database_.rows_changed() < rows_max_; }

  std::size_t sweep(std::size_t limit) override;
  Numbers blank_messages(const Numbers& messages) override { return letters_.blank(messages); }
  Numbers blank_events(const Numbers& events) override { return exchange_.blank(events); }

  void replace_record(JobId id, const engine::ReplacementRecord& record);
  void write_record(const Change& change, const Standing& before, bool is_claimed);
  [[nodiscard]] std::optional<std::int64_t> settled_column(const Change& change,
                                                           const Standing& before);
  void write_head(JobId id, const engine::JobHead& head, const Standing& before,
                  std::optional<std::int64_t> settled_at);
  void write_blob(JobId id, const engine::StepBlob& blob);
  [[nodiscard]] ChangeResult remove_unless_needed(const Change& change, const Standing& before);
  void count(engine::JobWord word, int jobs) {
    counts_[static_cast<std::size_t>(code_of(word))] += jobs;
  }

  Database& database_;
  ClaimedJobs claimed_;
  RecentBroods broods_;
  JournalWriter journal_;
  ExchangeRemoval exchange_;
  LetterRemoval letters_;
  KeptJobs kept_;
  LogRows logs_;
  PieceRows pieces_;
  std::uint64_t rows_max_ = 0;                     // the `rows_changed` at which removing stops
  std::size_t bodies_deleted_ = 0;                 // since the transaction began
  std::array<std::int64_t, word_count> counts_{};  // since the transaction began

  Statement key_holder_;
  Statement insert_key_;
  Statement insert_job_;
  Statement standing_;
  Statement update_head_;
  Statement update_plain_head_;
  Statement update_due_;
  Statement settle_plain_head_;
  Statement replace_checkpoint_;
  Statement insert_memo_;
  Statement delete_job_;
  Statement insert_tag_;
  Statement delete_tags_;
  Statement delete_blobs_;
  Statement settle_key_;
  Statement raise_highest_removed_;
  Statement move_waits_;
  Statement hurry_due_;
  Statement clear_attention_;
  DueJobs due_;
  NeededTypes types_;
  Statement expired_succeeded_;
  Statement expired_unsuccessful_;
  Statement expired_succeeded_imports_;
  Statement expired_unsuccessful_imports_;
  Statement expire_keys_;
  Statement add_count_;
  Statement outline_;
  Statement derived_;
  Statement undone_by_;
  Statement insert_derived_;
  Statement copy_compensation_blobs_;
  Statement share_key_;
  Statement copy_key_;
  Statement move_events_;
  Statement insert_kept_from_;
  Statement relying_on_;
  Statement delete_kept_from_;
  Statement delete_derived_;
};

}  // namespace stepd::storage::sqlite
