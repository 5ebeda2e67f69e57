#include "host/features/retention/store_retention.hpp"

#include <algorithm>
#include <utility>

#include "base/http/text.hpp"
#include "host/config/log.hpp"
#include "host/features/doctor/finding_texts.hpp"

namespace stepd::daemon {
namespace {

using std::chrono::seconds;
using storage::unknown_period;

std::string retention_key(const std::string& kind) {
  return kind == "audit" ? "audit.kept" : "retention." + kind;
}

std::string period_text(seconds period) {
  return period == unknown_period ? "unknown" : http::to_text(period);
}

std::string period_text(const storage::RetentionPeriods& periods, const std::string& kind) {
  const auto period = periods.find(kind);
  return period == periods.end() ? "unlimited" : period_text(period->second);
}

seconds time_kept(const storage::RetentionPeriods& periods, const std::string& kind) {
  const auto period = periods.find(kind);
  if (period == periods.end() || period->second == unknown_period) return std::chrono::years(100);
  return period->second;
}

}  // namespace

void StoreRetention::start(const storage::RetentionChange& change) {
  if (std::exchange(has_started_, true)) return;
  follow(change.after);
  const storage::RetentionChange in_force{.before = storage::periods_in_force(change.before),
                                          .after = storage::periods_in_force(change.after)};
  // A new store has no periods yet, and so no change.
  storage::RetentionPeriods kinds = in_force.before;
  if (!kinds.empty()) kinds.try_emplace("dead_letters");
  for (const auto& [kind, period] : kinds) {
    if (period_text(in_force.before, kind) != period_text(in_force.after, kind)) {
      announce(kind, in_force);
    }
  }
  for (const http::Finding& finding : report().findings) {
    if (finding.state == http::Finding::State::ok) continue;
    log::warn("retention needs attention" +
              log::field("reason", finding.fact + "; " + finding.remedy));
  }
}

void StoreRetention::announce(const std::string& kind, const storage::RetentionChange& in_force) {
  const std::string from = period_text(in_force.before, kind);
  const seconds to = time_kept(in_force.after, kind);
  const bool is_shorter =
      from == period_text(unknown_period)
          ? to <= time_kept(storage::default_periods(), kind) && in_force.after.contains(kind)
          : to < time_kept(in_force.before, kind);
  std::string details = "from=" + from + " to=" + period_text(in_force.after, kind);
  if (!config_.store.url.empty()) details += " host=" + config_.store.host_name;
  const std::string fields = " key=" + retention_key(kind) + " " + details;
  is_shorter ? log::warn("retention shortened" + fields) : log::info("retention set" + fields);
  audit_.note({.actor = "stepd",
               .verb = is_shorter ? "shorten_retention" : "set_retention",
               .object = retention_key(kind),
               .details = details,
               .outcome = access::outcome_done});
}

void StoreRetention::follow(const storage::RetentionPeriods& recorded) {
  const storage::RetentionPeriods periods = storage::periods_in_force(recorded);
  {
    const std::scoped_lock lock(mutex_);
    if (periods.empty() || periods == periods_) return;
    periods_ = periods;
  }
  host_.set_retention({.succeeded = time_kept(periods, "succeeded"),
                       .unsuccessful = time_kept(periods, "unsuccessful"),
                       .events = time_kept(periods, "events"),
                       .keys = time_kept(periods, "keys"),
                       .messages = time_kept(periods, "messages"),
                       .dead_letters = time_kept(periods, "dead_letters")});
}

seconds StoreRetention::audit_kept() const {
  const std::scoped_lock lock(mutex_);
  return time_kept(periods_, "audit");
}

seconds StoreRetention::jobs_kept() const {
  const std::scoped_lock lock(mutex_);
  return std::min(time_kept(periods_, "succeeded"), time_kept(periods_, "unsuccessful"));
}

http::RetentionReport StoreRetention::report() const {
  const std::scoped_lock lock(mutex_);
  http::RetentionReport result;
  const auto note = [&result](const FindingText& text, FindingValues values) {
    result.findings.push_back(finding_of("retention", text, std::move(values)));
  };
  std::string all;
  std::string unknown;
  for (const auto& [kind, period] : periods_) {
    result.periods[kind] = period_text(period);
    all.append(all.empty() ? "" : ", ").append(kind).append(" ").append(period_text(period));
    if (period == unknown_period) unknown += (unknown.empty() ? "" : ", ") + retention_key(kind);
    const auto stated = config_.retention.find(kind);
    if (stated == config_.retention.end() || stated->second == period) continue;
    note(found::retention_overruled, {{"key", retention_key(kind)},
                                      {"stated", period_text(stated->second)},
                                      {"kept", period_text(period)}});
  }
  if (!periods_.empty()) result.periods["dead_letters"] = period_text(periods_, "dead_letters");
  if (!unknown.empty()) note(found::retention_unknown, {{"keys", unknown}});
  if (result.findings.empty() && !all.empty()) note(found::retention_known, {{"periods", all}});
  return result;
}

}  // namespace stepd::daemon
