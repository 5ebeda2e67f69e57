#pragma once

#include <cstdint>
#include <string>

#include "base/cel/evaluation.hpp"
#include "base/cel/tree.hpp"
#include "base/time/instant.hpp"

/// CEL's timestamps, in the years 1 to 9999, and its durations, which are 64-bit nanoseconds.
namespace stepd::expression {

inline constexpr std::int64_t nanos_per_second = 1'000'000'000;

[[nodiscard]] Value timestamp_value(text::Instant instant);

/// CEL's timestamp() and duration() of a value that is not a failure.
[[nodiscard]] Value as_timestamp(Evaluation& evaluation, const Value& value);
[[nodiscard]] Value as_duration(Evaluation& evaluation, const Value& value);

/// CEL's string() of either: RFC 3339 in UTC, or seconds such as "60.001s".
[[nodiscard]] std::string time_text(const Value& value);
/// A duration as stepd writes them, in the largest unit that leaves no remainder: "90m", "2d".
[[nodiscard]] std::string span_text(const Value& duration);

/// An arithmetic operation of which one operand is a timestamp or a duration.
[[nodiscard]] Value calculate_time(Evaluation& evaluation, Operation operation, const Value& left,
                                   const Value& right);

}  // namespace stepd::expression
