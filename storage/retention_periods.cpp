#include "storage/retention_periods.hpp"

#include <algorithm>

namespace stepd::storage {
namespace {

using std::chrono::days;
using std::chrono::seconds;

constexpr seconds week = days(7);

seconds period_or(const RetentionPeriods& periods, const std::string& kind, seconds otherwise) {
  const auto found = periods.find(kind);
  return found == periods.end() ? otherwise : found->second;
}

}  // namespace

RetentionPeriods default_periods() {
  return {{"succeeded", week}, {"unsuccessful", week}, {"events", week},
          {"keys", days(90)},  {"messages", week},     {"audit", days(400)}};
}

RetentionPeriods adopt_periods(RetentionPeriods recorded, const StatedRetention& stated) {
  // A long "succeeded" explains why an earlier release kept unsuccessful jobs, too.
  if (period_or(recorded, "unsuccessful", week) == unknown_period &&
      period_or(stated.own, "succeeded", week) > week) {
    recorded.erase("unsuccessful");
  }
  // Earlier releases have recorded their default for dead letters as if a host had stated it.
  const seconds dead = period_or(recorded, "dead_letters", unknown_period);
  if ((dead == days(30) || dead == unknown_period) &&
      !stated.longest_of_others.contains("dead_letters")) {
    recorded.erase("dead_letters");
  }
  for (const auto& [kind, period] : stated.own) {
    recorded[kind] = std::max(period, period_or(stated.longest_of_others, kind, period));
  }
  for (const auto& [kind, period] : default_periods()) {
    if (kind != "unsuccessful") recorded.try_emplace(kind, period);
  }
  return recorded;
}

RetentionPeriods periods_in_force(RetentionPeriods recorded) {
  if (const auto succeeded = recorded.find("succeeded"); succeeded != recorded.end()) {
    const seconds period = succeeded->second;
    recorded.try_emplace("unsuccessful",
                         period == unknown_period ? period : std::max(period, week));
  }
  return recorded;
}

}  // namespace stepd::storage
