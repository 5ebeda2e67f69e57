#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace stepd::text {

/// No span that anybody may ask for is longer: safe to add to any instant.
inline constexpr std::chrono::microseconds span_max = std::chrono::hours(24) * 36'525;

/// A span as people write it: a number and a unit, "200ms", "1.5s", "5m", "2h", "7d" ("us" too), or
/// several from the largest unit down, as they are shown: "1h 30m", "1h30m". Absent for anything
/// else, for a part of a microsecond, for more than six digits behind the point and beyond
/// `span_max`.
[[nodiscard]] std::optional<std::chrono::microseconds> parse_span(std::string_view text);

/// A span exactly, in the largest unit that leaves no remainder: "200ms", "5s", "90m", "2h", "7d".
[[nodiscard]] std::string to_text(std::chrono::microseconds span);

}  // namespace stepd::text
