#pragma once

#include <array>
#include <optional>

#include "storage/exchange.hpp"
#include "storage/sqlite/claimed_jobs.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/sqlite/due_jobs.hpp"
#include "storage/sqlite/exchange_removal.hpp"
#include "storage/sqlite/job_columns.hpp"
#include "storage/sqlite/journal_writer.hpp"
#include "storage/sqlite/kept_jobs.hpp"
#include "storage/sqlite/letter_removal.hpp"
#include "storage/sqlite/needed_types.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// Writes jobs within a transaction of the caller's, who ends it with `keep` or `undo`.
class JobWriter {
 public:
  explicit JobWriter(Database& database);

  [[nodiscard]] SubmitResult insert(const NewJob& job);
  void insert(const engine::ImportedJob& job, TimePoint now);
  [[nodiscard]] ChangeResult apply(const Change& change, Exchange& exchange);
  [[nodiscard]] std::optional<Standing> standing(JobId id);
  void move_waits(TimePoint now, engine::Duration leap);
  std::size_t offer(const std::string& type, TimePoint now, std::size_t limit);
  std::size_t expire(const Expiry& expiry, std::size_t limit);

  /// The last thing written before the commit.
  void write_rest();
  void keep();
  void undo();

  [[nodiscard]] ClaimedJobs& claimed() { return claimed_; }
  [[nodiscard]] DueJobs& due() { return due_; }
  [[nodiscard]] KeptJobs& kept() { return kept_; }
  [[nodiscard]] JournalWriter& journal() { return journal_; }

 private:
  [[nodiscard]] std::optional<Duplicate> holder(const NewJob& job);
  [[nodiscard]] std::optional<Underivable> objection(const engine::Derivation& derivation);
  [[nodiscard]] std::optional<Underivable> undone(JobId origin);
  [[nodiscard]] const std::string& definition_of(const NewJob& job);
  void insert_derivation(const NewJob& job);
  [[nodiscard]] bool is_there(JobId id);
  [[nodiscard]] std::optional<JobId> referring(JobId job);
  void write_record(const Change& change, const Standing& before);
  void write_head(JobId id, const engine::JobHead& head, const Standing& before);
  void write_settled_head(JobId id, const engine::JobHead& head, const std::string& last_rows);
  void write_blob(JobId id, const engine::StepBlob& blob);
  [[nodiscard]] ChangeResult remove_unless_needed(const Change& change, const Standing& before);
  void remove(JobId id, engine::JobWord shown, TimePoint at);
  /// Up to `limit` jobs that ran bodies of removed jobs; how many it has dealt with.
  std::size_t remove_bodies(std::size_t limit, std::uint64_t rows_max);
  std::size_t expire_jobs(Statement& query, TimePoint before, std::size_t limit,
                          std::uint64_t rows_max);
  void count(engine::JobWord word, int jobs) {
    counts_[static_cast<std::size_t>(code_of(word))] += jobs;
  }

  Database& database_;
  ClaimedJobs claimed_;
  JournalWriter journal_;
  ExchangeRemoval exchange_;
  LetterRemoval letters_;
  KeptJobs kept_;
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
  Statement derived_by_request_;
  Statement undo_of_;
  Statement rerun_of_;
  Statement job_there_;
  Statement insert_derived_;
  Statement copy_compensation_blobs_;
  Statement referring_;
  Statement share_key_;
  Statement copy_key_;
  Statement insert_kept_from_;
  Statement relying_on_;
  Statement delete_kept_from_;
  Statement delete_derived_;
};

}  // namespace stepd::storage::sqlite
