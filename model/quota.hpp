#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace stepd::engine {

/// The `JobHead::needs` of a job that waits on disk for its tenant's quota of calls (Q12). The
/// blank keeps it apart from all step types.
inline constexpr std::string_view quota_need = " quota";

/// What one tenant may use (Q12 to Q15). A count of zero means no limit.
struct Quota {
  std::size_t calls_max = 0;  // These run at once on one host, in plugins and on workers together.
  std::optional<std::int32_t> priority_max{};
  std::size_t unsettled_jobs_max = 0;  // These are counted in the whole store.
  std::size_t connections_max = 0;     // These are counted on one host.

  /// Returns the priority that a job is scheduled with, if it has this one.
  [[nodiscard]] std::int32_t capped(std::int32_t priority) const {
    return priority_max && *priority_max < priority ? *priority_max : priority;
  }
  friend bool operator==(const Quota&, const Quota&) = default;
};

/// The table `[quotas]`.
struct Quotas {
  Quota of_others{};  // This applies to each tenant that is not in `tenants`.
  std::map<std::string, Quota, std::less<>> tenants{};  // These have inherited what they left out.

  [[nodiscard]] const Quota& of(std::string_view tenant) const {
    const auto found = tenants.find(tenant);
    return found == tenants.end() ? of_others : found->second;
  }
  /// Says whether any tenant has a quota for which `is_set` holds.
  template <typename Predicate>
  [[nodiscard]] bool any(const Predicate& is_set) const {
    for (const auto& [name, quota] : tenants) {
      if (is_set(quota)) return true;
    }
    return is_set(of_others);
  }
  friend bool operator==(const Quotas&, const Quotas&) = default;
};

/// A tenant's calls on one host.
struct TenantCalls {
  std::size_t running = 0;
  std::size_t waiting = 0;  // These are its ready steps in memory. More may wait on disk.
  friend bool operator==(const TenantCalls&, const TenantCalls&) = default;
};
using CallsByTenant = std::map<std::string, TenantCalls, std::less<>>;

}  // namespace stepd::engine
