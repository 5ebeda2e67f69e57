#pragma once

#include <cstddef>
#include <string>

#include "storage/backlogs.hpp"
#include "storage/sqlite/claimed_jobs.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// The step types that jobs wait for (J8, U3), within a transaction of the caller's. The first is
/// in the job's own row, which the caller writes. This class writes the others to `also_needed`,
/// and all of them to `backlog`.
class NeededTypes {
 public:
  NeededTypes(Database& database, const ClaimedJobs& claimed);

  void insert(const NewJob& job);
  /// Call this before the new head is written to the job's row.
  void replace(JobId job, const engine::JobHead& head);
  /// `first` has the `needs`, tenant and priority of the job's row.
  void remove(JobId job, const BacklogGroup& first);
  /// As Store::offer, of one type.
  std::size_t offer(const std::string& type, TimePoint now, std::size_t limit);

  /// Records that the job is unclaimed and may wait for a type. A failed write needs no undo.
  void note(JobId job);
  /// Makes the next claim look for all groups again.
  void forget() { is_scanned_ = false; }
  [[nodiscard]] Backlogs::Choice choose(const engine::ClaimJobs& ask);
  void keep(const Backlogs::Choice& choice) { backlogs_.keep(choice); }

 private:
  void add(JobId job, const std::string& tenant, const engine::JobHead& head);
  /// The type is empty if the job needs none.
  [[nodiscard]] BacklogGroup first_group(JobId job);
  [[nodiscard]] std::vector<BacklogGroup> all_groups(JobId job, const BacklogGroup& first);
  void scan();
  void read(BacklogRead& wanted);

  const ClaimedJobs& claimed_;
  Statement first_group_;
  Statement other_types_;
  Statement insert_other_;
  Statement delete_others_;
  Statement insert_entry_;
  Statement delete_entry_;
  Statement jobs_of_type_;
  Statement offer_;
  Statement next_group_;
  Statement jobs_between_;
  Backlogs backlogs_;
  bool is_scanned_ = false;
};

}  // namespace stepd::storage::sqlite
