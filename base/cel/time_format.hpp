#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace stepd::expression {

/// A date and time of day at an offset from UTC.
struct LocalTime {
  std::chrono::sys_days day{};
  int hour = 0;
  int minute = 0;
  int second = 0;  // 60 in a leap second
  int offset_minutes = 0;
};

/// Reads `Z` or an offset such as `+05:30`, in minutes.
[[nodiscard]] std::optional<int> parse_offset(std::string_view text);

/// Reads a time as `text::parse_zoned_time` does, and drops the fraction of a second.
[[nodiscard]] std::optional<LocalTime> parse_local_time(std::string_view text);

/// POSIX strftime in the C locale, without flags, widths and %Z, and with %s and %:z. It does not
/// depend on the process's locale or time zone. Absent if the pattern has an unknown directive.
[[nodiscard]] std::optional<std::string> format_time(const LocalTime& time,
                                                     std::string_view pattern);

}  // namespace stepd::expression
