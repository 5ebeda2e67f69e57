#include "base/time/instant.hpp"

#include <algorithm>
#include <charconv>
#include <cstdint>

namespace stepd::text {
namespace {

std::optional<int> digits(std::string_view text, std::size_t at, std::size_t count) {
  if (at + count > text.size()) return std::nullopt;
  int number = 0;
  const char* const end = text.data() + at + count;
  const auto [stop, trouble] = std::from_chars(text.data() + at, end, number);
  if (trouble != std::errc() || stop != end || number < 0) return std::nullopt;
  return number;
}

/// The fraction of a second behind "2026-03-01T12:00:00", up to and with the final Z.
std::optional<std::chrono::microseconds> fraction(std::string_view text) {
  if (text == "Z") return std::chrono::microseconds(0);
  if (text.size() < 3 || text.front() != '.' || text.back() != 'Z') return std::nullopt;
  const std::string_view decimals = text.substr(1, text.size() - 2);
  if (decimals.size() > 9) return std::nullopt;
  const std::optional<int> number = digits(decimals, 0, decimals.size());
  if (!number) return std::nullopt;
  std::int64_t nanoseconds = *number;
  for (std::size_t place = decimals.size(); place < 9; ++place) nanoseconds *= 10;
  return std::chrono::microseconds(nanoseconds / 1000);
}

/// At least so many digits, with zeros in front.
std::string padded(std::int64_t number, std::size_t places) {
  std::string text = std::to_string(number);
  return text.insert(0, places - std::min(places, text.size()), '0');
}

}  // namespace

std::string to_text(Instant instant) {
  const auto day = std::chrono::floor<std::chrono::days>(instant);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss clock(instant - day);
  std::string text = padded(int(date.year()), 4) + "-00-00T00:00:00.000000Z";
  const auto fill = [&text](std::size_t from_end, std::int64_t number) {
    for (std::size_t place = text.size() - from_end; number > 0; number /= 10) {
      text[--place] = static_cast<char>('0' + number % 10);
    }
  };
  fill(20, unsigned(date.month()));
  fill(17, unsigned(date.day()));
  fill(14, clock.hours().count());
  fill(11, clock.minutes().count());
  fill(8, clock.seconds().count());
  fill(1, clock.subseconds().count());
  return text;
}

std::optional<Instant> parse_instant(std::string_view text) {
  const auto year = digits(text, 0, 4);
  const auto month = digits(text, 5, 2);
  const auto day = digits(text, 8, 2);
  const auto hour = digits(text, 11, 2);
  const auto minute = digits(text, 14, 2);
  const auto second = digits(text, 17, 2);
  if (!year || !month || !day || !hour || !minute || !second) return std::nullopt;
  if (text[4] != '-' || text[7] != '-' || text[13] != ':' || text[16] != ':') return std::nullopt;
  const auto rest = fraction(text.substr(19));
  const std::chrono::year_month_day date{std::chrono::year(*year),
                                         std::chrono::month(static_cast<unsigned>(*month)),
                                         std::chrono::day(static_cast<unsigned>(*day))};
  if (!rest || !date.ok() || *hour > 23 || *minute > 59 || *second > 60) return std::nullopt;
  return std::chrono::sys_days(date) + std::chrono::hours(*hour) + std::chrono::minutes(*minute) +
         std::chrono::seconds(*second) + *rest;
}

}  // namespace stepd::text
