#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "storage/claim_order.hpp"
#include "storage/sqlite/claimed_jobs.hpp"
#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// Finds the jobs for a claim in the index job_open, within a transaction of the caller's.
///
/// It caches lower bounds of the due times for each tenant and priority, so a claim reads only the
/// parts of the index that matter. Writers report job ids, not times: the next claim looks them up
/// in committed data, so a failed write needs no undo.
class DueJobs {
 public:
  DueJobs(Database& database, const ClaimedJobs& claimed);

  /// The job may have become claimable, or claimable earlier. Claims that name its `target` among
  /// their foreign ones pass over it. Targets are kept in memory only, and forgetting one is safe.
  void note(JobId job, std::uint64_t target = 0) {
    drop_target(job);
    if (target != 0) targets_.emplace(job.value, target);
    if (!is_cached_) return;
    noted_.push_back(job);
    if (noted_.size() > noted_max_) forget();
  }
  void drop_target(JobId job) {
    if (!targets_.empty()) targets_.erase(job.value);
  }
  /// Any job may have, or the jobs of a claim were not claimed after all.
  void forget() {
    is_cached_ = false;
    noted_.clear();
  }

  /// The caller must claim these jobs or call `forget`, also if this throws.
  [[nodiscard]] std::vector<JobId> choose(TimePoint now, const engine::ClaimJobs& ask);
  /// Only these first jobs of the last choice were claimed.
  void keep_only(std::span<const JobId> claimed) {
    order_.keep_only(claimed);
    forget();
  }
  /// The earliest due time of an unclaimed job after the `now` of the last `choose`.
  [[nodiscard]] std::optional<TimePoint> next_due();

  using Group = std::pair<std::string, std::int32_t>;  // tenant and priority
  /// All groups in the index, at one seek each, with a lower bound of their due times.
  [[nodiscard]] std::vector<std::pair<Group, TimePoint>> scan();

 private:
  /// Lower bounds for a group's unclaimed jobs; `TimePoint::max()` means that there are none.
  struct Bounds {
    TimePoint due = TimePoint::max();    // of those that are due at `now_`
    TimePoint later = TimePoint::max();  // of the others
  };

  void refresh(TimePoint now);
  [[nodiscard]] std::vector<DueJob> read(const DueGroup& group, TimePoint until, std::size_t count);
  [[nodiscard]] TimePoint first_later(const Group& group);

  const ClaimedJobs& claimed_;
  Statement next_priority_;
  Statement next_tenant_;
  Statement group_of_;
  Statement due_;

  ClaimOrder order_;
  bool is_cached_ = false;
  TimePoint now_{};
  std::map<Group, Bounds> groups_;
  boost::unordered_flat_map<std::int64_t, std::uint64_t> targets_;  // by job
  std::vector<std::uint64_t> foreign_targets_;  // The bounds leave out the jobs with these.
  std::vector<JobId> noted_;
  std::size_t noted_max_ = 0;  // beyond this a scan is cheaper than the lookups
  std::size_t scanned_ = 0;    // groups that the last scan found
};

}  // namespace stepd::storage::sqlite
