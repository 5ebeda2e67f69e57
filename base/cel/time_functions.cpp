#include <absl/time/time.h>

#include <algorithm>
#include <array>
#include <optional>
#include <variant>

#include "base/cel/functions.hpp"
#include "base/cel/lexer.hpp"
#include "base/cel/time_format.hpp"
#include "base/cel/time_value.hpp"
#include "base/time/zone_name.hpp"

namespace stepd::expression {
namespace {

/// Returns the zone's offset from UTC in seconds at that time, as an int.
Value zone_offset(Evaluation& evaluation, const Value& zone, std::int64_t time) {
  constexpr std::size_t lookup_cost = 128;
  constexpr std::size_t failed_lookup_cost = std::size_t{64} << 10U;  // It reads the file system.
  evaluation.charge(lookup_cost + zone.string.size());
  if (zone.type == Type::string) {
    const std::string name(zone.string);
    const char* const sign = name.starts_with('+') || name.starts_with('-') ? "" : "+";
    if (const auto minutes = parse_offset(sign + name)) return int_value(*minutes * 60LL);
    absl::TimeZone rules;
    if (text::is_zone_name(name) && absl::LoadTimeZone(name, &rules)) {
      return int_value(rules.At(absl::FromUnixSeconds(time)).offset);
    }
    evaluation.charge(failed_lookup_cost);
  }
  return evaluation.fail("expected a time zone such as 'Europe/Berlin' or '+05:30', found {1}",
                         zone);
}

/// The timestamp in the zone that the operand at `place` names, or else in UTC; or a failure.
std::variant<LocalTime, Value> in_zone(const Call& call, const Value& time, std::size_t place) {
  const Value offset = place < call.operands.size()
                           ? zone_offset(call.evaluation, call.operands[place], time.int64)
                           : int_value(0);
  if (offset.failed()) return offset;
  const std::chrono::sys_seconds local(std::chrono::seconds(time.int64 + offset.int64));
  const auto day = std::chrono::floor<std::chrono::days>(local);
  const auto second = static_cast<int>((local - day).count());
  return LocalTime{day, second / 3600, second / 60 % 60, second % 60,
                   static_cast<int>(offset.int64 / 60)};
}

enum class TimeField : std::uint8_t {
  year,
  month,
  date,
  day_of_month,
  day_of_year,
  day_of_week,
  hours,
  minutes,
  seconds,
  milliseconds
};

std::int64_t time_field(const LocalTime& time, TimeField field) {
  const std::chrono::year_month_day date(time.day);
  switch (field) {
    case TimeField::year:
      return static_cast<int>(date.year());
    case TimeField::month:
      return static_cast<unsigned>(date.month()) - 1;
    case TimeField::date:
      return static_cast<unsigned>(date.day());
    case TimeField::day_of_month:
      return static_cast<unsigned>(date.day()) - 1;
    case TimeField::day_of_year:
      return (time.day - std::chrono::sys_days(date.year() / 1 / 1)).count();
    case TimeField::day_of_week:
      return std::chrono::weekday(time.day).c_encoding();
    case TimeField::hours:
      return time.hour;
    case TimeField::minutes:
      return time.minute;
    default:
      return time.second;
  }
}

/// A duration is converted to the unit, except that milliseconds are only those of its last second.
std::int64_t duration_field(std::int64_t nanos, TimeField field) {
  if (field == TimeField::milliseconds) return nanos % nanos_per_second / 1'000'000;
  const std::int64_t seconds = nanos / nanos_per_second;
  if (field == TimeField::seconds) return seconds;
  return seconds / (field == TimeField::minutes ? 60 : 3600);
}

Value read_field(const Call& call, TimeField field) {
  const Value& time = call.first;
  if (time.type == Type::duration && field >= TimeField::hours && call.operands.size() == 1) {
    return int_value(duration_field(time.int64, field));
  }
  if (time.type != Type::timestamp) {
    return call.evaluation.fail("expected a timestamp, found {1}; convert with timestamp()", time);
  }
  const auto local = in_zone(call, time, 1);
  if (const auto* failure = std::get_if<Value>(&local)) return *failure;
  return int_value(field == TimeField::milliseconds
                       ? time.nanos / 1'000'000
                       : time_field(std::get<LocalTime>(local), field));
}

Value call_format_time(const Call& call) {
  Evaluation& evaluation = call.evaluation;
  const std::string_view pattern = call.second.string;
  const auto directives = static_cast<std::size_t>(std::ranges::count(pattern, '%'));
  evaluation.charge(call.first.string.size() + pattern.size() + directives * operation_cost);
  std::optional<LocalTime> time;
  if (call.first.type == Type::timestamp || call.operands.size() == 3) {
    const Value instant = as_timestamp(evaluation, call.first);
    if (instant.failed()) return instant;
    const auto local = in_zone(call, instant, 2);
    if (const auto* failure = std::get_if<Value>(&local)) return *failure;
    time = std::get<LocalTime>(local);
  } else if (call.first.type == Type::string) {
    time = parse_local_time(call.first.string);
    if (!time) return as_timestamp(evaluation, call.first);  // It says what is wrong.
  }
  if (!time) {
    return evaluation.fail("expected an RFC 3339 time such as 2026-03-01T12:00:00+01:00, found {1}",
                           call.first);
  }
  std::optional<std::string> formatted = format_time(*time, pattern);
  if (formatted) return evaluation.built(std::move(*formatted));
  return evaluation.fail("{1} has an unknown directive; use those of strftime", call.second);
}

/// Refuses the operand at `place` if it is a literal for which `use` fails.
void check_literal(const Node& call, std::size_t place, Value (*use)(Evaluation&, const Value&)) {
  if (place >= call.operands.size()) return;
  const Node& operand = call.operands[place];
  const bool is_string = operand.operation == Operation::string;
  if (!is_string && operand.operation != Operation::constant) return;
  Evaluation evaluation;
  const Value result = use(evaluation, is_string ? string_value(operand.text) : operand.constant);
  if (result.failed()) throw Refusal(operand.begin, message_of(*result.failure, ""));
}

template <std::size_t Place>
void check_zone(const Node& call) {
  check_literal(call, Place, [](Evaluation& evaluation, const Value& zone) {
    return zone_offset(evaluation, zone, 0);
  });
}

void check_format_time(const Node& call) {
  const Node& pattern = call.operands[1];
  if (pattern.operation == Operation::string && !format_time(LocalTime{}, pattern.text)) {
    throw Refusal(pattern.begin,
                  "the time pattern has an unknown directive; use those of strftime, "
                  "such as %F or %H, and %% for a percent sign");
  }
  check_zone<2>(call);
}

template <Value (*Convert)(Evaluation&, const Value&)>
constexpr Function time_conversion(std::string_view name, std::string_view usage) {
  const auto apply = [](const Call& call) { return Convert(call.evaluation, call.first); };
  const auto check = [](const Node& call) { check_literal(call, 0, Convert); };
  return {name, Style::function, 1, 1, usage, apply, {}, check};
}

template <TimeField Field>
constexpr Function accessor(std::string_view name) {
  const auto apply = [](const Call& call) { return read_field(call, Field); };
  constexpr std::string_view usage = "it after a timestamp, as in now.getHours('Europe/Berlin')";
  return {name, Style::method, 1, 2, usage, apply, {}, check_zone<1>};
}

constexpr auto time_table = std::to_array<Function>({
    time_conversion<as_timestamp>("timestamp", "timestamp(text)"),
    time_conversion<as_duration>("duration", "duration(text)"),
    accessor<TimeField::year>("getFullYear"),
    accessor<TimeField::month>("getMonth"),
    accessor<TimeField::date>("getDate"),
    accessor<TimeField::day_of_month>("getDayOfMonth"),
    accessor<TimeField::day_of_year>("getDayOfYear"),
    accessor<TimeField::day_of_week>("getDayOfWeek"),
    accessor<TimeField::hours>("getHours"),
    accessor<TimeField::minutes>("getMinutes"),
    accessor<TimeField::seconds>("getSeconds"),
    accessor<TimeField::milliseconds>("getMilliseconds"),
    {"format_time", Style::function, 2, 3,
     "format_time(time, pattern) or format_time(time, pattern, zone)", call_format_time, ".s",
     check_format_time},
});

}  // namespace

std::span<const Function> time_functions() { return time_table; }

}  // namespace stepd::expression
