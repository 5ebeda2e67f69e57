#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

#include "storage/derivations.hpp"

namespace stepd::storage {

/// A backend's part in removing jobs, within one transaction.
class RemovalRows {
 public:
  virtual ~RemovalRows() = default;

  /// Removes the job with all its rows but those of `DerivationRows::derived`. Its key stays, and
  /// counts as settled `at` if the job has not settled.
  virtual void remove(JobId id, TimePoint at) = 0;
  /// Up to `limit` bodies whose parents are removed. It is empty only if there are none.
  [[nodiscard]] virtual std::vector<JobId> orphans(std::size_t limit) = 0;
  /// The job stops being a body, and expires by its own time.
  virtual void make_ordinary(JobId id) = 0;
  /// False once the transaction has removed about as many rows as an ordinary batch changes.
  [[nodiscard]] virtual bool has_room() const = 0;
};

/// Decides for all backends which jobs may be removed (D5, F7). It borrows the rows.
class JobRetention {
 public:
  JobRetention(DerivationRows& rows, RemovalRows& removal) : rows_(rows), removal_(removal) {}

  /// Removes a job on request, or says why it stays. Its bodies are left to `remove_bodies`.
  [[nodiscard]] std::optional<Referred> remove(JobId id, TimePoint at);
  /// Removes up to `limit` of the candidates, and returns how many. A backend that limits its
  /// search for candidates must skip the jobs that have to stay, or they would hold up the others.
  std::size_t expire(const Expiry& expiry, std::span<const JobId> candidates, std::size_t limit);
  /// Deals with up to `limit` bodies whose parents are removed, and returns how many. A body that
  /// is still needed becomes an ordinary job.
  std::size_t remove_bodies(std::size_t limit);

 private:
  [[nodiscard]] bool is_unsettled(JobId id);
  [[nodiscard]] std::optional<JobId> referrer(JobId id);
  [[nodiscard]] bool undoes_kept_body(JobId id);
  [[nodiscard]] bool is_needed(JobId id) { return referrer(id) || undoes_kept_body(id); }
  void erase(JobId id, TimePoint at);

  DerivationRows& rows_;
  RemovalRows& removal_;
};

}  // namespace stepd::storage
