#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "base/time/instant.hpp"
#include "base/time/span.hpp"

namespace stepd::stepctl {

using Span = std::chrono::microseconds;
using text::Instant;
using text::parse_instant;
using text::parse_span;

/// A span for people, three digits or so: "840us", "12ms", "1.24s", "3m 05s", "2h 03m", "4d 02h".
[[nodiscard]] std::string span_text(Span span);

/// Local time for people: "2026-03-01 13:00:00 CET".
[[nodiscard]] std::string local_text(Instant instant);

/// "3m 05s ago", "in 12s", "now"; the plain local time where the present is not known.
[[nodiscard]] std::string relative_text(Instant instant, std::optional<Instant> now);

}  // namespace stepd::stepctl
