#include "plugins/rows/date_cells.hpp"

#include <algorithm>
#include <array>
#include <boost/algorithm/string/predicate.hpp>
#include <cctype>
#include <charconv>
#include <chrono>
#include <format>

namespace rows {
namespace {

/// The three numbers or words of a date, and the text after them.
struct DateParts {
  std::array<std::string_view, 3> parts{};
  std::string_view rest{};
};

[[nodiscard]] bool is_digit(char letter) { return letter >= '0' && letter <= '9'; }
[[nodiscard]] bool is_letter(char letter) {
  return std::isalpha(static_cast<unsigned char>(letter)) != 0;
}

[[nodiscard]] std::optional<DateParts> parts_of(std::string_view text) {
  DateParts date;
  for (std::string_view& part : date.parts) {
    if (&part != date.parts.data()) {
      const std::size_t gap = text.find_first_not_of("./-, ");
      if (gap == 0 || gap > 2) return std::nullopt;
      text.remove_prefix(gap);
    }
    if (text.empty()) return std::nullopt;
    part = {text.begin(), std::ranges::find_if_not(text, is_digit(text[0]) ? is_digit : is_letter)};
    if (part.empty()) return std::nullopt;
    text.remove_prefix(part.size());
  }
  date.rest = text.substr(text.starts_with(", ") ? 1 : 0);
  const bool has_ended = date.rest.empty() || date.rest.find_first_of(" T") == 0;
  return has_ended ? std::optional{date} : std::nullopt;
}

/// Returns zero if the text is no number of up to four digits.
[[nodiscard]] unsigned number_of(std::string_view text) {
  unsigned number = 0;
  if (text.size() <= 4) std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

[[nodiscard]] unsigned month_of(std::string_view text) {
  constexpr auto names = std::to_array<std::string_view>(
      {"january", "february", "march", "april", "may", "june", "july", "august", "september",
       "october", "november", "december"});
  if (is_digit(text[0]) || text.size() < 3) return number_of(text);
  const auto* const name = std::ranges::find_if(
      names, [text](std::string_view each) { return boost::algorithm::istarts_with(each, text); });
  return static_cast<unsigned>(name - names.begin()) + 1;
}

}  // namespace

std::optional<std::string> date_in(std::string_view text, DateOrder order) {
  const auto date = parts_of(text);
  if (!date) return std::nullopt;
  auto [day, month, year] = date->parts;
  if (day.size() == 4 && is_digit(day[0])) {
    std::swap(day, year);
  } else if (is_letter(day[0]) || (order == DateOrder::month_first && is_digit(month[0]))) {
    std::swap(day, month);
  }
  if (!is_digit(year[0]) || (year.size() != 2 && year.size() != 4)) return std::nullopt;
  unsigned number = number_of(year);
  if (year.size() == 2) number += number < 69 ? 2000 : 1900;
  const unsigned month_number = month_of(month);
  const unsigned day_number = number_of(day);
  const auto found = std::chrono::year(static_cast<int>(number)) /
                     std::chrono::month(month_number) / std::chrono::day(day_number);
  if (month_number > 12 || day_number > 31 || !found.ok()) return std::nullopt;
  return std::format("{:04}-{:02}-{:02}{}", number, month_number, day_number, date->rest);
}

bool has_short_year(std::string_view text) {
  const auto date = parts_of(text);
  return date && date->parts[0].size() < 4 && date->parts[2].size() == 2 &&
         is_digit(date->parts[2][0]);
}

}  // namespace rows
