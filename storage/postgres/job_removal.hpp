#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "storage/postgres/child_rows.hpp"
#include "storage/postgres/derivations.hpp"
#include "storage/postgres/event_rows.hpp"
#include "storage/postgres/job_rows.hpp"
#include "storage/retention.hpp"

namespace stepd::storage::postgres {

/// Removes jobs with all that belongs to them (D5, F7), within one transaction. Construct it after
/// the rows that it deletes, so that its statements follow theirs.
///
/// A removed job that leaves bodies or many children behind is noted in `removed_parent`.
class JobRemoval final : public RemovalRows {
 public:
  /// About so many rows go in one transaction, but always one job.
  static constexpr std::int64_t rows_max = 4000;

  JobRemoval(RowBuffer& buffer, JobRows& jobs, Derivations& derivations, WaitRows& waits,
             ChildRows& children);

  /// Queues the queries for the ids of expired jobs that nobody refers to.
  [[nodiscard]] static std::array<Rows, 2> send_search(Connection& connection, const Expiry& expiry,
                                                       std::size_t limit);

  void want(JobId id);
  /// Some job may have got a body.
  void refresh() { ties_.refresh(); }

  [[nodiscard]] ChangeResult remove_unless_referred(JobId id, TimePoint at);

  void remove(JobId id, TimePoint at) override;
  std::vector<JobId> orphans(std::size_t limit) override;
  void make_ordinary(JobId id) override { jobs_.make_ordinary(id); }
  [[nodiscard]] bool has_room() const override { return rows_removed_ < rows_max; }

  /// Removes the child rows that `removed_parent` names, and then its own. It counts the former.
  std::size_t sweep(std::size_t limit);
  /// `sweep` has deleted rows of `removed_parent`, which it does not count.
  [[nodiscard]] bool has_swept() const { return has_swept_; }

 private:
  struct Ties {
    bool has_bodies = false;
    std::int64_t rows = 0;  // that go with it
  };

  [[nodiscard]] std::int64_t log_rows(JobId id);

  RowBuffer& buffer_;
  JobRows& jobs_;
  Derivations& derivations_;
  WaitRows& waits_;
  ChildRows& children_;
  BulkStatement settle_key_;
  BulkStatement delete_rest_;
  BulkStatement note_parent_;
  BulkStatement delete_log_;
  Cache<JobId, Ties> ties_;
  Cache<JobId, std::int64_t> log_rows_;
  std::int64_t rows_removed_ = 0;
  std::size_t bodies_removed_ = 0;  // by changes
  bool has_swept_ = false;
};

}  // namespace stepd::storage::postgres
