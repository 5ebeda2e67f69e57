#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "model/quota.hpp"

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

/// How the quotas of tenants restrict one claim (Q12, Q13).
struct ClaimQuotas {
  std::shared_ptr<const Quotas> quotas{};  // The engine shares them. They never change.
  /// A tenant may have so many steps for each call of its quota. With zero, only priorities count.
  std::size_t steps_per_call = 1;
  /// These steps of a tenant run or wait in the host's memory. A tenant that is absent has none.
  std::map<std::string, std::size_t, std::less<>> steps{};

  /// Returns how many jobs the claim may take of this tenant.
  [[nodiscard]] std::size_t room_of(std::string_view tenant) const {
    const std::size_t steps_max = steps_per_call * quotas->of(tenant).calls_max;
    if (steps_max == 0) return std::numeric_limits<std::size_t>::max();
    const auto found = steps.find(tenant);
    const std::size_t used = found == steps.end() ? 0 : found->second;
    return used < steps_max ? steps_max - used : 0;
  }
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
  /// It is null without quotas. The engine keeps it to interpret the answer.
  std::shared_ptr<const ClaimQuotas> quotas{};
};

}  // namespace stepd::engine
