#include "host/core/schedule/timetable.hpp"

#include <absl/time/civil_time.h>
#include <absl/time/time.h>

#include <algorithm>
#include <array>

#include "base/time/zone_name.hpp"
#include "base/time/zoned_time.hpp"

namespace stepd::schedule {

struct Zone::Rules {
  absl::TimeZone zone;
};

namespace {

using std::chrono::ceil;
using std::chrono::floor;
using std::chrono::minutes;
using std::chrono::seconds;
using Second = std::chrono::sys_seconds;
using LocalSecond = std::chrono::local_seconds;
using Lookup = absl::TimeZone::TimeInfo;

constexpr Second end_of_time{std::chrono::sys_days(std::chrono::year(9999) / 1 / 1)};

absl::Time time_of(Second instant) {
  return absl::FromUnixSeconds(instant.time_since_epoch().count());
}
Second second_of(absl::Time time) { return Second(seconds(absl::ToUnixSeconds(time))); }

/// A cron expression on the clock of a zone (K3).
class ZonedCron {
 public:
  ZonedCron(const Cron& cron, const Zone& zone) : cron_(cron), zone_(zone.rules().zone) {}

  [[nodiscard]] std::optional<Second> first_from(Second from) const {
    // The second before a gap's end is the last whose local time lies before the gap.
    const LocalSecond before = local(from - seconds(1));
    std::optional<Second> best;
    auto match = cron_.first_from(floor<minutes>(before - repeated_for(before)) + minutes(1));
    for (; match; match = cron_.first_from(*match + minutes(1))) {
      const auto instants = instants_of(*match);
      if (!instants) continue;
      const auto [first, last] = *instants;
      if (first >= from) return std::min(first, best.value_or(first));
      if (last >= from && !best) best = last;
    }
    return best;
  }

  [[nodiscard]] std::optional<Second> last_until(Second until) const {
    const LocalSecond time = local(until);
    std::optional<Second> best;
    auto match = cron_.last_until(floor<minutes>(time + repeated_for(time)));
    for (; match; match = cron_.last_until(*match - minutes(1))) {
      const auto instants = instants_of(*match);
      if (!instants) continue;
      const auto [first, last] = *instants;
      if (last <= until) return std::max(last, best.value_or(last));
      if (first <= until && !best) best = first;
    }
    return best;
  }

  /// The rest of a day is counted at once, unless the offset changes in it.
  [[nodiscard]] std::uint64_t count(Second from, Second to) const {
    std::uint64_t found = 0;
    for (auto at = first_from(from); at && *at < to; at = first_from(from)) {
      const LocalSecond time = local(*at);
      const seconds begin = time - floor<std::chrono::days>(time);
      const seconds length = std::min<seconds>(to - *at, std::chrono::days(1) - begin);
      const bool is_plain = repeated_for(time) == seconds(0) &&
                            local(*at + length) - local(*at - seconds(1)) == length + seconds(1);
      found += is_plain ? matches_before(begin + length) - matches_before(begin) : 1;
      from = *at + (is_plain ? length : seconds(1));
    }
    return found;
  }

 private:
  [[nodiscard]] LocalSecond local(Second instant) const {
    return LocalSecond(instant.time_since_epoch() + seconds(zone_.At(time_of(instant)).offset));
  }

  [[nodiscard]] Lookup look_up(LocalSecond time) const {
    return zone_.At(absl::CivilSecond(1970, 1, 1) + time.time_since_epoch().count());
  }

  /// How much later the local time comes again; zero if it comes only once.
  [[nodiscard]] seconds repeated_for(LocalSecond time) const {
    const Lookup found = look_up(time);
    return found.kind == Lookup::REPEATED ? second_of(found.post) - second_of(found.pre)
                                          : seconds(0);
  }

  /// The first and the last firing of a local time, which mostly are the same.
  [[nodiscard]] std::optional<std::array<Second, 2>> instants_of(LocalMinute time) const {
    const Lookup found = look_up(time);
    if (found.kind != Lookup::SKIPPED) {
      return std::array{second_of(found.pre),
                        second_of(cron_.follows_clock() ? found.post : found.pre)};
    }
    if (cron_.follows_clock()) return std::nullopt;
    return std::array{second_of(found.trans), second_of(found.trans)};
  }

  [[nodiscard]] std::uint64_t matches_before(seconds time_of_day) const {
    const auto whole = static_cast<int>(ceil<minutes>(time_of_day).count());
    return static_cast<std::uint64_t>(cron_.matches_before(whole));
  }

  const Cron& cron_;
  absl::TimeZone zone_;
};

/// The last instant of an interval at or before `until`.
Second last_interval(const Timetable& table, Second until) {
  const Second origin = ceil<seconds>(table.start.value_or(TimePoint()));
  return until - ((until - origin) % table.every + table.every) % table.every;
}

Second final_second(const Timetable& table) {
  return table.end ? floor<seconds>(*table.end) : end_of_time - seconds(1);
}

}  // namespace

std::optional<TimePoint> parse_time(const std::string& text) {
  absl::Time time;
  if (const auto written = text::parse_zoned_time(text).time; written && !written->is_leap_second) {
    time = absl::FromUnixMicros(written->instant().time_since_epoch().count());
  } else {
    // Stored schedules may rely on what only Abseil reads, such as a month of one digit.
    const bool is_read = absl::ParseTime("%E4Y-%m-%dT%H:%M:%E*S%Ez", text, &time, nullptr);
    if (!is_read || text.find('\0') != std::string::npos) return std::nullopt;
  }
  if (time < absl::UnixEpoch() || time >= time_of(end_of_time)) return std::nullopt;
  return TimePoint(std::chrono::microseconds(absl::ToUnixMicros(time)));
}

std::string time_fault(const std::string& text) {
  const auto [time, fault] = text::parse_zoned_time(text);
  return std::string(time ? "must lie in the years 1970 to 9998" : fault);
}

bool Zone::is_name(std::string_view name) { return text::is_zone_name(name); }

std::optional<Zone> Zone::named(const std::string& name) {
  Rules rules;
  if (!is_name(name) || !absl::LoadTimeZone(name, &rules.zone)) return std::nullopt;
  Zone zone;
  zone.rules_ = std::make_shared<const Rules>(rules);
  return zone;
}

Zone::Rules Zone::rules() const { return rules_ ? *rules_ : Rules{absl::UTCTimeZone()}; }

std::string Zone::to_text(TimePoint instant) const {
  return absl::FormatTime("%E4Y-%m-%dT%H:%M:%S%Ez", time_of(floor<seconds>(instant)), rules().zone);
}

std::optional<TimePoint> Timetable::next(TimePoint after) const {
  Second from = floor<seconds>(after) + seconds(1);
  if (start) from = std::max(from, ceil<seconds>(*start));
  const std::optional<Second> found = cron ? ZonedCron(*cron, zone).first_from(from)
                                           : last_interval(*this, from - seconds(1)) + every;
  if (!found || *found > final_second(*this)) return std::nullopt;
  return *found;
}

std::optional<TimePoint> Timetable::previous(TimePoint before) const {
  const Second until = std::min(ceil<seconds>(before) - seconds(1), final_second(*this));
  if (cron) return ZonedCron(*cron, zone).last_until(until);
  return last_interval(*this, until);
}

std::uint64_t Timetable::count(TimePoint from, TimePoint to) const {
  const Second first = ceil<seconds>(std::max(from, start.value_or(from)));
  const Second beyond = std::min(ceil<seconds>(to), final_second(*this) + seconds(1));
  if (first >= beyond) return 0;
  if (cron) return ZonedCron(*cron, zone).count(first, beyond);
  return static_cast<std::uint64_t>(
      (last_interval(*this, beyond - seconds(1)) - last_interval(*this, first - seconds(1))) /
      every);
}

}  // namespace stepd::schedule
