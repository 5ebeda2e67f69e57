#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "host/core/schedule/cron.hpp"
#include "model/time.hpp"

namespace stepd::schedule {

using engine::TimePoint;

/// Reads a time with its zone, from the year 1970 to 9998.
[[nodiscard]] std::optional<TimePoint> parse_time(const std::string& text);
/// Says why `parse_time` refuses a text.
[[nodiscard]] std::string time_fault(const std::string& text);

/// A time zone of the IANA database; UTC by default. Any thread.
class Zone {
 public:
  /// Has the form of a zone's name, and so is no path.
  [[nodiscard]] static bool is_name(std::string_view name);
  /// Reads the system's zone database, once for each name. Absent: there is no such zone.
  [[nodiscard]] static std::optional<Zone> named(const std::string& name);

  /// RFC 3339 in whole seconds, with the zone's offset.
  [[nodiscard]] std::string to_text(TimePoint instant) const;
  struct Rules;
  [[nodiscard]] Rules rules() const;

 private:
  std::shared_ptr<const Rules> rules_;  // owned by all copies; null: UTC
};

/// The instants of a schedule (K2, K3). All are whole seconds before the year 9999.
struct Timetable {
  std::optional<Cron> cron{};
  std::chrono::seconds every{1};  // without `cron`; counted from `start`, else from 1970
  Zone zone{};
  std::optional<TimePoint> start{};  // both are inclusive
  std::optional<TimePoint> end{};

  /// The first instant after this time.
  [[nodiscard]] std::optional<TimePoint> next(TimePoint after) const;
  /// The first instant at or after this time.
  [[nodiscard]] std::optional<TimePoint> first_from(TimePoint from) const {
    return next(from - engine::Duration(1));
  }
  /// The last instant before this time. It ignores `start`, so that a first firing has one too.
  [[nodiscard]] std::optional<TimePoint> previous(TimePoint before) const;
  /// The instants from `from` up to, but without, `to`. The work grows with the number of days.
  [[nodiscard]] std::uint64_t count(TimePoint from, TimePoint to) const;
};

}  // namespace stepd::schedule
