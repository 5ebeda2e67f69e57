#include "base/time/span.hpp"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <limits>
#include <utility>

namespace stepd::text {
namespace {

/// The largest first. The SDK has the same of its own, for it is installed alone.
constexpr std::pair<std::string_view, std::int64_t> units[] = {
    {"d", 86'400'000'000}, {"h", 3'600'000'000}, {"m", 60'000'000},
    {"s", 1'000'000},      {"ms", 1'000},        {"us", 1},
};

bool is_digit(char letter) { return letter >= '0' && letter <= '9'; }

/// The digits at the front.
std::string_view digits(std::string_view text) {
  std::size_t length = 0;
  while (length < text.size() && is_digit(text[length])) ++length;
  return text.substr(0, length);
}

/// `digits` of a unit before the point.
std::optional<std::int64_t> whole_part(std::string_view digits, std::int64_t unit) {
  std::int64_t count = 0;
  for (const char digit : digits) {
    count = count * 10 + (digit - '0');
    if (count > span_max.count() / unit) return std::nullopt;
  }
  return count * unit;
}

/// `digits` of a unit behind the point; absent when they come to a part of a microsecond.
std::optional<std::int64_t> fraction_part(std::string_view digits, std::int64_t unit) {
  constexpr std::size_t digits_max = 6;  // a million days fit into 64 bits
  if (digits.size() > digits_max) return std::nullopt;
  std::int64_t numerator = 0;
  std::int64_t denominator = 1;
  for (const char digit : digits) {
    numerator = numerator * 10 + (digit - '0');
    denominator *= 10;
  }
  if (numerator * unit % denominator != 0) return std::nullopt;
  return numerator * unit / denominator;
}

/// Takes one number and its unit, which must be less than `unit`, from the front of the text.
std::optional<std::int64_t> take_part(std::string_view& text, std::int64_t& unit) {
  const std::string_view before = digits(text);
  if (before.empty()) return std::nullopt;
  text.remove_prefix(before.size());
  std::string_view behind;
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    behind = digits(text);
    if (behind.empty()) return std::nullopt;
    text.remove_prefix(behind.size());
  }
  const std::string_view name = text.substr(0, text.find_first_of(" 0123456789"));
  const auto* const found =
      std::ranges::find_if(units, [name](const auto& each) { return each.first == name; });
  if (found == std::end(units) || found->second >= unit) return std::nullopt;
  unit = found->second;
  text.remove_prefix(name.size());
  const auto whole = whole_part(before, unit);
  const auto fraction = fraction_part(behind, unit);
  if (!whole || !fraction || (!behind.empty() && !text.empty())) return std::nullopt;
  return *whole + *fraction;
}

}  // namespace

std::optional<std::chrono::microseconds> parse_span(std::string_view text) {
  std::int64_t unit = std::numeric_limits<std::int64_t>::max();
  std::int64_t sum = 0;
  do {
    const auto part = take_part(text, unit);
    if (!part || (sum += *part) > span_max.count()) return std::nullopt;
    if (text.size() > 1 && text.starts_with(' ')) text.remove_prefix(1);
  } while (!text.empty());
  return std::chrono::microseconds(sum);
}

std::string to_text(std::chrono::microseconds span) {
  if (span.count() == 0) return "0s";
  const auto* const unit = std::ranges::find_if(
      units, [span](const auto& each) { return span.count() % each.second == 0; });
  return std::to_string(span.count() / unit->second).append(unit->first);
}

}  // namespace stepd::text
