#include "base/cel/time_format.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>

#include "base/cel/numbers.hpp"
#include "base/time/zoned_time.hpp"

namespace stepd::expression {
namespace {

namespace chrono = std::chrono;

constexpr auto weekday_names = std::to_array<std::string_view>(
    {"Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"});
constexpr auto month_names =
    std::to_array<std::string_view>({"January", "February", "March", "April", "May", "June", "July",
                                     "August", "September", "October", "November", "December"});

/// In `shape`, 0 stands for any digit.
bool has_shape(std::string_view text, std::string_view shape) {
  return std::ranges::equal(text, shape, [](char letter, char wanted) {
    return wanted == '0' ? letter >= '0' && letter <= '9' : letter == wanted;
  });
}

int field_at(std::string_view text, std::size_t offset) {
  return parse_integer<int>(text.substr(offset, 2)).value_or(0);
}

std::string padded(std::int64_t number, std::size_t width = 2, char filling = '0') {
  std::string digits = std::to_string(number);
  if (number >= 0 && digits.size() < width) digits.insert(0, width - digits.size(), filling);
  return digits;
}

/// From 0.
std::int64_t day_of_year(chrono::sys_days day) {
  return (day - chrono::sys_days(chrono::year_month_day(day).year() / 1 / 1)).count();
}

std::string offset_text(int minutes, std::string_view separator) {
  std::string text = minutes < 0 ? "-" : "+";
  text.append(padded(std::abs(minutes) / 60)).append(separator);
  return text.append(padded(std::abs(minutes) % 60));
}

std::optional<std::string> week_directive(chrono::sys_days day, char letter) {
  const chrono::weekday weekday(day);
  // An ISO 8601 week belongs to the year of its Thursday.
  const chrono::sys_days thursday = day - (weekday - chrono::Monday) + chrono::days(3);
  const int iso_year = static_cast<int>(chrono::year_month_day(thursday).year());
  switch (letter) {
    case 'a':
      return std::string(weekday_names[weekday.c_encoding()].substr(0, 3));
    case 'A':
      return std::string(weekday_names[weekday.c_encoding()]);
    case 'u':
      return std::to_string(weekday.iso_encoding());
    case 'w':
      return std::to_string(weekday.c_encoding());
    case 'U':
      return padded((day_of_year(day) + 7 - (weekday - chrono::Sunday).count()) / 7);
    case 'W':
      return padded((day_of_year(day) + 7 - (weekday - chrono::Monday).count()) / 7);
    case 'V':
      return padded(day_of_year(thursday) / 7 + 1);
    case 'G':
      return padded(iso_year, 4);
    case 'g':
      return padded((iso_year + 100) % 100);
    default:
      return std::nullopt;
  }
}

std::optional<std::string> date_directive(chrono::sys_days day, char letter) {
  const chrono::year_month_day date(day);
  const int year = static_cast<int>(date.year());
  const auto month = static_cast<unsigned>(date.month());
  switch (letter) {
    case 'Y':
      return padded(year, 4);
    case 'C':
      return padded(year / 100);
    case 'y':
      return padded(year % 100);
    case 'm':
      return padded(month);
    case 'b':
    case 'h':
      return std::string(month_names[month - 1].substr(0, 3));
    case 'B':
      return std::string(month_names[month - 1]);
    case 'd':
      return padded(static_cast<unsigned>(date.day()));
    case 'e':
      return padded(static_cast<unsigned>(date.day()), 2, ' ');
    case 'j':
      return padded(day_of_year(day) + 1, 3);
    default:
      return week_directive(day, letter);
  }
}

std::optional<std::string> directive(const LocalTime& time, char letter) {
  switch (letter) {
    case 'H':
      return padded(time.hour);
    case 'I':
      return padded((time.hour + 11) % 12 + 1);
    case 'M':
      return padded(time.minute);
    case 'S':
      return padded(time.second);
    case 'p':
      return time.hour < 12 ? "AM" : "PM";
    case 'z':
      return offset_text(time.offset_minutes, "");
    case 's':
      return std::to_string((time.day.time_since_epoch() + chrono::hours(time.hour) +
                             chrono::minutes(time.minute - time.offset_minutes) +
                             chrono::seconds(time.second))
                                .count());
    case 'c':
      return format_time(time, "%a %b %e %T %Y");
    case 'D':
    case 'x':
      return format_time(time, "%m/%d/%y");
    case 'F':
      return format_time(time, "%Y-%m-%d");
    case 'r':
      return format_time(time, "%I:%M:%S %p");
    case 'R':
      return format_time(time, "%H:%M");
    case 'T':
    case 'X':
      return format_time(time, "%H:%M:%S");
    case 'n':
      return "\n";
    case 't':
      return "\t";
    case '%':
      return "%";
    default:
      return date_directive(time.day, letter);
  }
}

}  // namespace

std::optional<int> parse_offset(std::string_view text) {
  if (text == "Z" || text == "z") return 0;
  if (!has_shape(text, "+00:00") && !has_shape(text, "-00:00")) return std::nullopt;
  if (field_at(text, 1) > 23 || field_at(text, 4) > 59) return std::nullopt;
  return (text.front() == '-' ? -1 : 1) * (field_at(text, 1) * 60 + field_at(text, 4));
}

std::optional<LocalTime> parse_local_time(std::string_view text) {
  const auto time = text::parse_zoned_time(text).time;
  if (!time) return std::nullopt;
  const auto offset = chrono::duration_cast<chrono::minutes>(time->offset);
  const int leap = time->is_leap_second ? 1 : 0;
  const auto local = time->utc + offset - chrono::seconds(leap);
  const auto day = chrono::floor<chrono::days>(local);
  const auto clock = static_cast<int>((local - day).count());
  return LocalTime{day, clock / 3600, clock / 60 % 60, clock % 60 + leap,
                   static_cast<int>(offset.count())};
}

std::optional<std::string> format_time(const LocalTime& time, std::string_view pattern) {
  std::string formatted;
  while (!pattern.empty()) {
    if (pattern.front() != '%') {
      formatted += pattern.front();
      pattern.remove_prefix(1);
    } else if (pattern.starts_with("%:z")) {
      formatted += offset_text(time.offset_minutes, ":");
      pattern.remove_prefix(3);
    } else {
      const auto part = pattern.size() > 1 ? directive(time, pattern[1]) : std::nullopt;
      if (!part) return std::nullopt;
      formatted += *part;
      pattern.remove_prefix(2);
    }
  }
  return formatted;
}

}  // namespace stepd::expression
