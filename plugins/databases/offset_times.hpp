#pragma once

#include <optional>
#include <stepd/json_text.hpp>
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
[[nodiscard]] std::vector<OffsetTime> offset_times_in(
    std::string_view sql, const std::vector<stepd::JsonText>& parameters);

/// Returns the statement with a literal for each parameter that is a time ending in `Z`. Returns
/// nothing if there is none, or if some question marks are not placeholders.
[[nodiscard]] std::optional<std::string> with_utc_literals(
    std::string_view sql, const std::vector<stepd::JsonText>& parameters);

/// A warning about a column quotes no value and is passed as empty. It may be about any time.
[[nodiscard]] bool is_warned_of(const OffsetTime& time, const std::vector<std::string>& warnings);

}  // namespace databases
