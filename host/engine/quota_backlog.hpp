#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "host/model/claim_jobs.hpp"
#include "host/model/time.hpp"

namespace stepd::engine {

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
  /// The next jobs of these tenants need another host, so this one leaves them alone until then.
  std::map<std::string, SteadyPoint> resting{};
  std::optional<Claim> pending{};
};

}  // namespace stepd::engine
