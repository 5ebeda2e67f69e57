#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "storage/postgres/child_rows.hpp"
#include "storage/postgres/derivations.hpp"
#include "storage/postgres/event_rows.hpp"
#include "storage/postgres/job_rows.hpp"

namespace stepd::storage::postgres {

/// Removes jobs with all that belongs to them (D5, F7), within one transaction. Construct it after
/// the rows that it deletes, so that its statements follow theirs.
///
/// A removed job that leaves bodies or many children behind is noted in `removed_parent`.
class JobRemoval {
 public:
  /// About so many rows go in one transaction, but always one job.
  static constexpr std::int64_t rows_max = 4000;

  JobRemoval(RowBuffer& buffer, JobRows& jobs, Derivations& derivations, WaitRows& waits,
             ChildRows& children);

  /// Queues the queries for the ids of expired jobs that nobody refers to.
  [[nodiscard]] static std::array<Rows, 2> send_search(Connection& connection, const Expiry& expiry,
                                                       std::size_t limit);

  /// Ignored unless the job has been fetched.
  void want(JobId id);
  /// Some job may have come to refer to another, or has got a body.
  void refresh() { ties_.refresh(); }

  [[nodiscard]] ChangeResult remove_unless_referred(JobId id, TimePoint at);

  // Each of these says how many jobs or rows it has dealt with.
  /// Those of the candidates that may go.
  std::size_t expire_jobs(const Expiry& expiry, std::span<const JobId> candidates);
  /// Those whose parents are gone. One that another job still needs becomes an ordinary job.
  std::size_t remove_bodies(std::size_t limit);
  /// The rest of what `removed_parent` names, and then its own rows.
  std::size_t sweep(std::size_t limit);

  [[nodiscard]] bool has_room() const { return rows_removed_ < rows_max; }
  /// `sweep` has deleted rows of `removed_parent`, which it does not count.
  [[nodiscard]] bool has_swept() const { return has_swept_; }

 private:
  struct Ties {
    std::optional<JobId> referrer{};  // an unsettled job for whose sake it stays
    bool has_bodies = false;
    std::int64_t rows = 0;  // that go with it
  };

  [[nodiscard]] std::optional<JobId> referrer(JobId id);
  void remove(JobId id, TimePoint at);

  RowBuffer& buffer_;
  JobRows& jobs_;
  Derivations& derivations_;
  WaitRows& waits_;
  ChildRows& children_;
  BulkStatement settle_key_;
  BulkStatement delete_rest_;
  BulkStatement note_parent_;
  Cache<JobId, Ties> ties_;
  std::int64_t rows_removed_ = 0;
  std::size_t bodies_removed_ = 0;  // by changes
  bool has_swept_ = false;
};

}  // namespace stepd::storage::postgres
