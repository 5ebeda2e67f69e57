#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "storage/claim_candidate.hpp"
#include "storage/store.hpp"

namespace stepd::storage {

/// The jobs of one tenant and priority that wait for one step type. They are ordered by id.
struct BacklogGroup {
  std::string type{};
  std::string tenant{};
  std::int32_t priority = 0;
  friend auto operator<=>(const BacklogGroup&, const BacklogGroup&) = default;
};

/// Returns the groups that a job with this head belongs to, whether or not it is claimed.
[[nodiscard]] std::vector<BacklogGroup> backlog_groups(const std::string& tenant,
                                                       const engine::JobHead& head);

/// Both ends belong to the range.
struct IdRange {
  JobId first{};
  JobId last{std::numeric_limits<std::int64_t>::max()};
};

/// Covers a set of ids with a few sorted ranges. If there are too many, the closest two are joined.
class IdRanges {
 public:
  void add(IdRange range);
  void drop_before(JobId id);
  [[nodiscard]] std::span<const IdRange> all() const { return ranges_; }

 private:
  std::vector<IdRange> ranges_;
};

/// Asks a backend for the first `count` unclaimed jobs of a group within these ranges.
struct BacklogRead {
  const BacklogGroup* group = nullptr;
  std::span<const IdRange> ranges{};
  std::size_t count = 0;
  std::vector<JobId> found{};  // The backend fills this, in ascending order.
};

/// Decides which jobs a claim with `ClaimJobs::backlogs` takes, for all backends (U3). Each type
/// has a round robin of its own. `held_max` and `foreign_targets` do not apply.
///
/// It remembers the ranges of ids in which each group may have unclaimed jobs. So a type without a
/// backlog costs no read, and a claim passes neither claimed jobs nor dead index entries again,
/// even when an old job returns. A needless `note` costs one read, but a missing one hides the job.
/// One thread at a time.
class Backlogs {
 public:
  using Read = std::function<void(std::span<BacklogRead>)>;

  struct Choice {
    std::vector<JobId> jobs{};
    std::map<std::string, ClaimOrder> orders{};  // by type
    std::vector<std::pair<BacklogGroup, ClaimCandidate>> read{};
  };

  /// Records that the group may have unclaimed jobs in this range.
  void note(const BacklogGroup& group, IdRange range) { noted_[group].add(range); }

  /// Returns false if `choose` would neither read nor find anything.
  [[nodiscard]] bool may_serve(const engine::ClaimJobs& ask) const;
  /// A choice has no effect until it is kept.
  [[nodiscard]] Choice choose(const engine::ClaimJobs& ask, const Read& read);
  /// Records that the `jobs` of the last choice are claimed. The caller may have removed some.
  void keep(const Choice& choice);

 private:
  std::map<BacklogGroup, IdRanges> groups_;
  std::map<BacklogGroup, IdRanges> noted_;  // Notes may arrive between `choose` and `keep`.
  std::map<std::string, ClaimOrder> orders_;
};

}  // namespace stepd::storage
