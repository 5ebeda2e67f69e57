#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string>
#include <vector>

namespace stepd::engine {

/// How many jobs of a tenant a host has in memory.
struct HeldJobs {
  std::string tenant{};
  std::size_t jobs = 0;
};

/// A host has room for so many jobs that wait for a worker of this step type (U3).
struct BacklogRoom {
  std::string type{};
  std::size_t jobs = 0;
};

/// A host's request for due jobs (Q8).
struct ClaimJobs {
  std::size_t limit = 0;
  std::vector<HeldJobs> held{};  // sorted by tenant; a tenant that is absent has none
  /// A tenant gets no job that would bring it above this number in memory.
  std::size_t held_max = std::numeric_limits<std::size_t>::max();
  /// Sorted. Jobs with one of these as `JobHead::target` are left to other hosts (N8).
  std::vector<std::uint64_t> foreign_targets{};
  /// If this is not empty, the claim takes no jobs for being due. For each entry in turn, it takes
  /// up to `jobs` more unclaimed jobs that have the type in `JobHead::needs` or `also_needs`, in
  /// the order of Q8 with a job's creation as its due time. `limit` is the sum of all `jobs`.
  std::vector<BacklogRoom> backlogs{};
};

}  // namespace stepd::engine
