#include "base/cel/time_value.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <optional>

#include "base/cel/numbers.hpp"
#include "base/cel/time_format.hpp"
#include "base/time/zoned_time.hpp"

namespace stepd::expression {
namespace {

__extension__ using Nanos = __int128;

struct TimeUnit {
  std::string_view name;
  std::int64_t nanos;
};

/// The largest comes first. CEL has no days, but stepd's durations do.
constexpr auto time_units = std::to_array<TimeUnit>({{"d", 86'400 * nanos_per_second},
                                                     {"h", 3'600 * nanos_per_second},
                                                     {"m", 60 * nanos_per_second},
                                                     {"s", nanos_per_second},
                                                     {"ms", 1'000'000},
                                                     {"us", 1'000},
                                                     {"ns", 1}});

Nanos nanos_of(const Value& time) {
  if (time.type == Type::duration) return time.int64;
  return Nanos{time.int64} * nanos_per_second + time.nanos;
}

/// Absent if it is out of the type's range.
std::optional<Value> time_of(Type type, Nanos nanos) {
  Value value{.type = type};
  if (type == Type::duration) {
    value.int64 = static_cast<std::int64_t>(nanos);
    return value.int64 == nanos ? std::optional(value) : std::nullopt;
  }
  constexpr std::int64_t year_1 = -62'135'596'800;
  constexpr std::int64_t year_10000 = 253'402'300'800;
  const Nanos since_year_1 = nanos - Nanos{year_1} * nanos_per_second;
  if (since_year_1 < 0 || nanos >= Nanos{year_10000} * nanos_per_second) return std::nullopt;
  value.int64 = year_1 + static_cast<std::int64_t>(since_year_1 / nanos_per_second);
  value.nanos = static_cast<std::int32_t>(since_year_1 % nanos_per_second);
  return value;
}

std::string_view take_digits(std::string_view& text) {
  const std::string_view digits = text.substr(0, text.find_first_not_of("0123456789"));
  text.remove_prefix(digits.size());
  return digits;
}

/// Takes a point and digits from the front, if they are there, and returns that part of the unit.
Nanos take_fraction(std::string_view& text, std::int64_t unit) {
  if (!text.starts_with('.')) return 0;
  text.remove_prefix(1);
  constexpr std::size_t digits_max = 18;
  Nanos numerator = 0;
  Nanos denominator = 1;
  for (const char digit : take_digits(text).substr(0, digits_max)) {
    numerator = numerator * 10 + (digit - '0');
    denominator *= 10;
  }
  return numerator * unit / denominator;
}

/// Takes a number and its unit from the front.
std::optional<Nanos> take_duration_part(std::string_view& text) {
  std::string_view number = text.substr(0, text.find_first_not_of("0123456789."));
  text.remove_prefix(number.size());
  const std::string_view name = text.substr(0, text.find_first_of("0123456789. "));
  text.remove_prefix(name.size());
  const auto* unit = std::ranges::find(time_units, name, &TimeUnit::name);
  if (unit == time_units.end() || number.empty() || number == ".") return std::nullopt;
  const std::string_view digits = take_digits(number);
  const std::uint64_t too_many = digits.empty() ? 0 : std::numeric_limits<std::uint64_t>::max();
  const Nanos whole = Nanos{parse_integer<std::uint64_t>(digits).value_or(too_many)} * unit->nanos;
  const Nanos fraction = take_fraction(number, unit->nanos);
  return number.empty() ? std::optional(whole + fraction) : std::nullopt;
}

std::optional<Nanos> parse_duration(std::string_view text) {
  const bool is_negative = text.starts_with('-');
  if (is_negative || text.starts_with('+')) text.remove_prefix(1);
  if (text == "0") return 0;
  constexpr Nanos out_of_range = Nanos{1} << 64U;
  Nanos sum = 0;
  do {
    const std::optional<Nanos> part = take_duration_part(text);
    if (!part) return std::nullopt;
    sum = std::min(sum + *part, out_of_range);
    if (text.size() > 1 && text.starts_with(' ')) text.remove_prefix(1);
  } while (!text.empty());
  return is_negative ? -sum : sum;
}

/// A point and digits without trailing zeros; empty for a whole second.
std::string fraction_text(std::int64_t nanos) {
  if (nanos == 0) return {};
  std::string digits = std::to_string(nanos_per_second + nanos);
  digits.front() = '.';
  return digits.erase(digits.find_last_not_of('0') + 1);
}

}  // namespace

Value timestamp_value(text::Instant instant) {
  return time_of(Type::timestamp, Nanos{instant.time_since_epoch().count()} * 1000)
      .value_or(Value{});
}

Value as_timestamp(Evaluation& evaluation, const Value& value) {
  if (value.type == Type::timestamp) return value;
  evaluation.charge(value.string.size());
  std::optional<Nanos> nanos;
  if (value.type == Type::int64) nanos = Nanos{value.int64} * nanos_per_second;
  if (value.type == Type::string) {
    const auto [written, fault] = text::parse_zoned_time(value.string);
    if (!written)
      return evaluation.fail(evaluation.built("{1} " + std::string(fault)).string, value);
    if (written->is_leap_second) {
      return evaluation.fail("{1} is a leap second, which CEL does not have; use second 59", value);
    }
    nanos = Nanos{written->utc.time_since_epoch().count()} * nanos_per_second +
            written->fraction.count();
  }
  if (!nanos) {
    return evaluation.fail(
        "expected an RFC 3339 time such as 2026-03-01T12:00:00+01:00, or an int of "
        "seconds since 1970, found {1}",
        value);
  }
  if (const auto time = time_of(Type::timestamp, *nanos)) return *time;
  return evaluation.fail(
      value.type == Type::int64
          ? "{1} is out of range for a timestamp; give seconds since 1970, not milliseconds"
          : "{1} is out of range for a timestamp; use the years 1 to 9999",
      value);
}

Value as_duration(Evaluation& evaluation, const Value& value) {
  if (value.type == Type::duration) return value;
  evaluation.charge(value.string.size());
  const auto nanos = value.type == Type::string ? parse_duration(value.string) : std::nullopt;
  if (!nanos) {
    return evaluation.fail(
        "expected a duration such as '1h30m', in the units d, h, m, s, ms, us or ns, found {1}",
        value);
  }
  if (const auto time = time_of(Type::duration, *nanos)) return *time;
  return evaluation.fail("{1} is out of range for a duration; use at most 292 years", value);
}

std::string time_text(const Value& value) {
  if (value.type == Type::timestamp) {
    std::string whole = text::to_text(text::Instant(std::chrono::seconds(value.int64)));
    return whole.erase(whole.find('.')).append(fraction_text(value.nanos)) + 'Z';
  }
  std::string seconds = value.int64 < 0 ? "-" : "";
  seconds += std::to_string(std::abs(value.int64 / nanos_per_second));
  return seconds.append(fraction_text(std::abs(value.int64 % nanos_per_second))) + 's';
}

std::string span_text(const Value& duration) {
  if (duration.int64 == 0) return "0s";
  const auto* unit = std::ranges::find_if(
      time_units, [&](const TimeUnit& each) { return duration.int64 % each.nanos == 0; });
  return std::to_string(duration.int64 / unit->nanos).append(unit->name);
}

Value calculate_time(Evaluation& evaluation, Operation operation, const Value& left,
                     const Value& right) {
  const bool adds = operation == Operation::add;
  const bool is_defined = adds ? left.type == Type::duration || right.type == Type::duration
                               : operation == Operation::subtract &&
                                     (left.type == right.type || right.type == Type::duration);
  if (!left.is_time() || !right.is_time() || !is_defined) {
    return evaluation.fail(
        "cannot calculate with {1} and {2}; add or subtract a duration(), subtract a timestamp(), "
        "or convert with string()",
        left, right);
  }
  const auto result = time_of(left.type == right.type ? Type::duration : Type::timestamp,
                              nanos_of(left) + (adds ? nanos_of(right) : -nanos_of(right)));
  if (result) return *result;
  return evaluation.fail(
      "the result of {1} and {2} is out of range; a timestamp is in the years 1 to 9999, and a "
      "duration has at most 292 years",
      left, right);
}

}  // namespace stepd::expression
