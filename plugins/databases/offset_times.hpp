#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace databases {

/// A time with an offset from UTC, such as 2026-07-01T02:30:00+02:00.
struct OffsetTime {
  std::string text{};   // as it is written
  std::string local{};  // "2026-07-01 02:30"
  int offset_minutes = 0;
};

/// The times with an offset or `Z` in a statement or parameter.
[[nodiscard]] std::vector<OffsetTime> offset_times_in(std::string_view text);

}  // namespace databases
