#pragma once

#include <chrono>
#include <map>
#include <string>

/// Decides how long a store keeps each kind of record, from what its hosts state (D16).
namespace stepd::storage {

/// The kinds are the keys of `[retention]`, and "audit".
using RetentionPeriods = std::map<std::string, std::chrono::seconds>;

/// An earlier release may have kept this kind for longer than the default, so none of it expires.
inline constexpr std::chrono::seconds unknown_period{0};

/// The store's rows before and after the start of a host.
struct RetentionChange {
  RetentionPeriods before{};
  RetentionPeriods after{};
};

struct StatedRetention {
  RetentionPeriods own{};
  RetentionPeriods longest_of_others{};  // Only the hosts on record count.
};

/// These hold until a host states others. "unsuccessful" follows a longer "succeeded". Dead letters
/// wait for a person, so they have no period unless one is stated.
[[nodiscard]] RetentionPeriods default_periods();

/// Returns the store's rows after the start of a host.
[[nodiscard]] RetentionPeriods adopt_periods(RetentionPeriods recorded,
                                             const StatedRetention& stated);

/// Adds "unsuccessful", which has no row until a host states it.
[[nodiscard]] RetentionPeriods periods_in_force(RetentionPeriods recorded);

}  // namespace stepd::storage
