#pragma once

#include <optional>
#include <set>
#include <vector>

#include "storage/derivations.hpp"
#include "storage/postgres/job_rows.hpp"

namespace stepd::storage::postgres {

/// Which jobs were made from which: reruns and undos (J5), within one transaction.
class Derivations final : public DerivationRows {
 public:
  Derivations(RowBuffer& buffer, JobRows& jobs);

  void want(const engine::Derivation& from);
  /// Wants what `JobRetention` reads of this job. Each answer wants the same of the jobs above it.
  void want_with_links(JobId id);

  std::optional<JobOutline> outline(JobId id) override;
  std::vector<DerivedRow> derived(JobId origin) override { return derived_.get(origin); }
  std::optional<JobId> undone_by(JobId undo) override { return undone_.get(undo); }
  std::vector<JobId> relying_on(JobId origin) override;
  std::optional<Duplicate> duplicate_of(const NewJob& job) override {
    return jobs_.duplicate_of(job);
  }
  void insert(const NewJob& job) override;
  void copy_compensation_blobs(JobId origin, JobId undo) override;
  void share_key(JobId origin, JobId rerun) override { jobs_.share_key(origin, rerun); }
  void move_events(JobId origin, JobId rerun) override { move_events_.add(origin, rerun); }
  void clear_attention(JobId id) override { jobs_.clear_attention(id); }
  void remove_derived(JobId origin) override;

 private:
  void want_job(JobId id);

  RowBuffer& buffer_;
  JobRows& jobs_;
  BulkStatement insert_derived_;
  BulkStatement insert_reliance_;
  BulkStatement delete_derived_;
  BulkStatement move_events_;
  Cache<JobId, std::vector<DerivedRow>> derived_;  // by origin, like the next
  Cache<JobId, std::set<JobId>> relying_;
  Cache<JobId, std::optional<JobId>> undone_;  // by undo
};

}  // namespace stepd::storage::postgres
