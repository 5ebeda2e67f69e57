#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <tuple>

#include "model/checksum.hpp"
#include "storage/key_holder.hpp"
#include "storage/postgres/sharing/job_locks.hpp"

namespace stepd::storage::postgres {

/// A row of `job`, as far as writes need it.
struct JobRow {
  std::string tenant{};
  std::string key{};
  engine::JobHead head{};
  engine::JobWord shown = engine::JobWord::queued;
  std::optional<Epoch> holder{};
  std::optional<JobId> parent{};
  std::optional<JobId> outermost{};
  std::optional<TimePoint> imported_at{};
  bool has_log = false;  // Only `write_logs` changes this column.
  bool is_own = true;    // This transaction has created it, or has found it held by its host.
  std::uint64_t last_row = 1;
  std::vector<BacklogGroup> listed{};  // The table `backlog` has these rows for the job.

  /// The columns that are only ever inserted.
  struct Unwritten {
    std::string name{};
    std::optional<engine::StepIndex> parent_step{};
    std::optional<std::string> made_by{};
  };
  std::optional<Unwritten> unwritten{};  // present until the row has been inserted
};

/// Jobs with their journals, blobs, tags and keys, within one transaction. It keeps the counts of
/// jobs in the totals, and reports due jobs, backlogs, mail and journal rows as news.
///
/// In a shared write, each use of a job or key outside the write's locks throws AccessTooNarrow.
class JobRows {
 public:
  explicit JobRows(RowBuffer& buffer);

  void want(JobId id) {
    if (jobs_.peek(id) == nullptr) locks_.want(id);
    jobs_.want(id);
  }
  /// Saves a shared write the attempt to lock a job that this host probably holds.
  void want_own(JobId id) { jobs_.want(id); }
  /// Null: there is no such job.
  [[nodiscard]] const JobRow* find(JobId id);
  /// Like `find`, but also null if the job has not been fetched.
  [[nodiscard]] const JobRow* peek(JobId id);
  [[nodiscard]] bool is_unsettled(const std::optional<JobId>& id);
  [[nodiscard]] bool is_held_elsewhere(const JobRow& job) const {
    return job.holder && *job.holder != buffer_.epoch();
  }

  void want_key(const std::string& tenant, const engine::SubmitKey& key);
  /// The job that the submit's key names (J3).
  [[nodiscard]] std::optional<Duplicate> duplicate_of(const NewJob& job);

  void want_saga_state(JobId instance);
  /// Empty if it is too long to travel with a letter.
  [[nodiscard]] std::string saga_state(JobId instance);

  void insert(const NewJob& job);
  void insert(const engine::ImportedJob& job, TimePoint now);
  /// Gives a rerun that has just been inserted the key of its origin.
  void share_key(JobId origin, JobId rerun);
  /// See `Change::replacement`.
  void replace_record(JobId id, const engine::ReplacementRecord& record);
  /// Its row, head, tags and blobs. The caller has checked that it fits the job.
  void apply(const Change& change);
  /// See `ExchangeRows::wake`.
  void wake(JobId id, TimePoint now);
  /// See `Store::offer`.
  void offer(JobId id, TimePoint now);
  void add_tag(JobId id, const std::string& tag);
  void clear_attention(JobId id);
  /// A job that ran a body is no longer kept with its parent (F7).
  void make_ordinary(JobId id);
  /// Only the row of `job`; see `JobRemoval`.
  void remove(JobId id);

 private:
  using KeyName = std::tuple<std::string, std::string>;  // tenant, key
  using CheckpointPlace = std::tuple<JobId, engine::StepIndex, engine::Phase>;

  [[nodiscard]] std::optional<JobRow>& get(JobId id);
  std::optional<JobRow>& edit(JobId id);
  [[nodiscard]] JobRow row_of(const NewJob& job) const;
  void insert(const NewJob& job, JobRow row, const std::string& definition);
  void add_row(engine::RecordPlace place, TimePoint at, std::string_view bytes);
  /// Brings `shown` up to date; whether it has changed.
  bool recount(JobRow& job);
  [[nodiscard]] std::int64_t& count_of(engine::JobWord word);
  void write(JobId id, std::optional<JobRow>& row);
  void list_in_backlogs(JobId id, JobRow& row, std::vector<BacklogGroup> groups);

  RowBuffer& buffer_;
  BulkStatement insert_job_;
  BulkStatement update_job_;
  BulkStatement delete_job_;
  BulkStatement leave_backlog_;
  BulkStatement enter_backlog_;
  BulkStatement insert_row_;
  BulkStatement delete_row_;
  BulkStatement write_checkpoint_;
  BulkStatement insert_memo_;
  BulkStatement insert_tag_;
  BulkStatement supersede_key_;  // before the inserts, whose ids rise within a batch
  BulkStatement insert_key_;
  BulkStatement share_key_;
  JobLocks locks_;
  Cache<JobId, std::optional<JobRow>> jobs_;
  Cache<std::int32_t, bool> key_locks_;  // They are taken before the keys are looked up.
  Cache<KeyName, std::optional<KeyHolder>> keys_;
  Cache<std::int64_t, std::uint32_t> expired_keys_;
  Cache<CheckpointPlace, std::string> checkpoints_;  // a long one on record reads as empty
  std::set<JobId> mailed_;
};

}  // namespace stepd::storage::postgres
