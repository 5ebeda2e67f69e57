#pragma once

#include <span>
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

/// Says whether a time of day anywhere in the parameter is followed by an offset that is not zero.
[[nodiscard]] bool has_nonzero_offset(const stepd::JsonText& parameter);

/// A parameter that is a time ending in `Z`.
struct UtcParameter {
  std::size_t index = 0;
  std::size_t place = 0;  // Its question mark stands here in the statement.
  OffsetTime time{};
};
[[nodiscard]] std::vector<UtcParameter> utc_parameters(
    std::string_view sql, const std::vector<stepd::JsonText>& parameters);

/// Returns the statement with a string that is no time in place of these parameters.
[[nodiscard]] std::string with_literals(std::string sql, std::span<const UtcParameter> parameters);
/// Returns the time with `+00:00` for its `Z`.
[[nodiscard]] stepd::JsonText with_numeric_offset(const OffsetTime& time);
/// Any statement in between would change what this one reads about the one before it.
[[nodiscard]] bool reads_last_counts(std::string_view sql);

/// A warning about a column quotes no value and is passed as empty. It may be about any time.
[[nodiscard]] bool is_warned_of(const OffsetTime& time, const std::vector<std::string>& warnings);

}  // namespace databases
