#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace stepd::text {

using Instant = std::chrono::sys_time<std::chrono::microseconds>;

/// RFC 3339, in UTC, with microseconds: "2024-05-01T12:00:00.000000Z".
[[nodiscard]] std::string to_text(Instant instant);

/// The same read again, with up to nine digits behind the point or none.
[[nodiscard]] std::optional<Instant> parse_instant(std::string_view text);

}  // namespace stepd::text
