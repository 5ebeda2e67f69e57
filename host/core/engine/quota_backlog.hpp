#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <string>
#include <vector>

#include "model/claim_jobs.hpp"
#include "model/time.hpp"

namespace stepd::engine {

/// Names the part of the backlog that hosts without these builds have set aside, and so can run.
[[nodiscard]] inline std::string own_quota_need(const std::vector<std::uint64_t>& foreign_targets) {
  const std::uint64_t digest =
      std::accumulate(foreign_targets.begin(), foreign_targets.end(), std::uint64_t{0});
  return std::string(quota_need) + ' ' + std::to_string(digest);
}

/// What the engine knows of the jobs that wait on disk for their tenants' quotas of calls (Q12).
struct QuotaBacklog {
  enum class Stage : std::uint8_t { waits_for_room, has_room, is_being_claimed };
  struct Claim {
    std::shared_ptr<const ClaimQuotas> quotas{};  // The request to the store shares them.
    std::size_t limit = 0;
    bool follows_workers = false;  // A claim of the workers' backlogs is answered first.
  };

  void note(const std::string& tenant) { tenants[tenant] = Stage::waits_for_room; }

  /// These tenants may have jobs there, and new jobs queue behind those.
  std::map<std::string, Stage> tenants{};
  bool is_in_doubt = false;  // Another host may have left jobs of other tenants there.
  /// The first jobs there need another host, so this one claims only its own part until then.
  std::optional<SteadyPoint> own_part_until{};
  std::string own_part{};  // The backlog was last divided for this `own_quota_need`.
  std::optional<Claim> pending{};
};

}  // namespace stepd::engine
