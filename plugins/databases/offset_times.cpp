#include "plugins/databases/offset_times.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <iterator>
#include <optional>
#include <utility>

namespace databases {
namespace {

/// In `shape`, 0 stands for any digit, and T for the separator of date and time.
[[nodiscard]] bool starts_like(std::string_view text, std::string_view shape) {
  return std::ranges::equal(text.substr(0, shape.size()), shape, [](char given, char wanted) {
    if (wanted == '0') return given >= '0' && given <= '9';
    return given == wanted || (wanted == 'T' && (given == 't' || given == ' '));
  });
}

[[nodiscard]] int two_digits(std::string_view text) { return (text[0] - '0') * 10 + text[1] - '0'; }

[[nodiscard]] std::optional<OffsetTime> offset_time_at(std::string_view text) {
  constexpr std::string_view shape = "0000-00-00T00:00";
  if (!starts_like(text, shape)) return std::nullopt;
  std::size_t end = text.find_first_not_of("0123456789:.", shape.size());
  if (end != text.npos && text[end] == ' ') ++end;
  if (end >= text.size()) return std::nullopt;
  OffsetTime time{.local = std::string{text.substr(0, shape.size())}};
  time.local[shape.find('T')] = ' ';
  const char sign = text[end++];
  if ((sign == '+' || sign == '-') && starts_like(text.substr(end), "00")) {
    time.offset_minutes = two_digits(text.substr(end)) * 60;
    end += starts_like(text.substr(end), "00:00") ? 3U : 2U;
    if (starts_like(text.substr(end), "00")) {
      time.offset_minutes += two_digits(text.substr(end));
      end += 2;
    }
    if (sign == '-') time.offset_minutes = -time.offset_minutes;
  } else if (sign != 'Z' && sign != 'z') {
    return std::nullopt;
  }
  time.text = text.substr(0, end);
  return time;
}

/// Returns the length of the string, quoted name or comment that `sql` begins with, or else 1.
[[nodiscard]] std::size_t length_of_token(std::string_view sql) {
  if (sql.starts_with('#') || sql.starts_with("-- ")) return std::min(sql.find('\n'), sql.size());
  if (sql.starts_with("/*")) return std::min(sql.find("*/", 2), sql.size()) + 2;
  const char quote = sql.front();
  if (quote != '\'' && quote != '"' && quote != '`') return 1;
  std::size_t end = 1;
  while (end < sql.size() && sql[end] != quote) end += sql[end] == '\\' && quote != '`' ? 2U : 1U;
  return end + 1;
}

[[nodiscard]] std::vector<std::size_t> placeholders_in(std::string_view sql, std::size_t expected) {
  const bool are_all = std::cmp_equal(std::ranges::count(sql, '?'), expected);
  std::vector<std::size_t> places;
  for (std::size_t at = 0; at < sql.size(); at += are_all ? 1 : length_of_token(sql.substr(at))) {
    if (sql[at] == '?') places.push_back(at);
  }
  return places;
}

}  // namespace

std::vector<OffsetTime> offset_times_in(std::string_view text) {
  constexpr std::size_t year_digits = 4;
  std::vector<OffsetTime> times;
  for (auto dash = text.find('-', year_digits); dash != text.npos;
       dash = text.find('-', dash + 1)) {
    auto time = offset_time_at(text.substr(dash - year_digits));
    if (time) times.push_back(*std::move(time));
  }
  return times;
}

std::vector<OffsetTime> offset_times_in(std::string_view sql,
                                        const std::vector<stepd::JsonText>& parameters) {
  std::vector<OffsetTime> times = offset_times_in(sql);
  for (const stepd::JsonText& parameter : parameters) {
    std::ranges::move(offset_times_in(parameter.text()), std::back_inserter(times));
  }
  return times;
}

bool has_nonzero_offset(const stepd::JsonText& parameter) {
  const std::string_view json = parameter.text();
  for (auto colon = json.find(':', 1); colon != json.npos; colon = json.find(':', colon + 1)) {
    if (!starts_like(json.substr(colon - 1), "0:00")) continue;
    const std::size_t sign = json.find_first_not_of("0123456789:. ", colon);
    if (sign == json.npos) break;
    colon = sign;
    if (json[sign] != '+' && json[sign] != '-') continue;
    const std::size_t digit = json.find_first_not_of("0:", sign + 1);
    if (digit != json.npos && starts_like(json.substr(digit), "0")) return true;
  }
  return false;
}

std::vector<UtcParameter> utc_parameters(std::string_view sql,
                                         const std::vector<stepd::JsonText>& parameters) {
  std::vector<UtcParameter> found;
  for (std::size_t index = 0; index < parameters.size(); ++index) {
    const std::string_view json = parameters[index].text();
    const bool ends_in_z = json.ends_with("Z\"") || json.ends_with("z\"");
    auto time = ends_in_z ? offset_time_at(json.substr(1)) : std::nullopt;
    if (time && time->text.size() + 2 == json.size())
      found.push_back({.index = index, .time = *std::move(time)});
  }
  if (found.empty()) return found;
  const std::vector<std::size_t> places = placeholders_in(sql, parameters.size());
  if (places.size() != parameters.size()) return {};
  for (UtcParameter& each : found) each.place = places[each.index];
  return found;
}

std::string with_literals(std::string sql, std::span<const UtcParameter> parameters) {
  for (auto each = parameters.rbegin(); each != parameters.rend(); ++each) {
    sql.replace(each->place, 1, " 'no time' ");
  }
  return sql;
}

stepd::JsonText with_numeric_offset(const OffsetTime& time) {
  std::string text = time.text.substr(0, time.text.find_last_not_of("Zz ") + 1);
  if (text.size() == time.local.size()) text += ":00";
  return stepd::JsonText{'"' + text + "+00:00\""};
}

bool reads_last_counts(std::string_view sql) {
  constexpr std::array<std::string_view, 4> names{"row_count(", "found_rows(", "@@warning_count",
                                                  "@@session.warning_count"};
  std::string plain;
  for (const char letter : sql) {
    const auto byte = static_cast<unsigned char>(letter);
    if (std::isspace(byte) == 0) plain += static_cast<char>(std::tolower(byte));
  }
  return std::ranges::any_of(
      names, [&plain](std::string_view name) { return plain.find(name) != std::string::npos; });
}

bool is_warned_of(const OffsetTime& time, const std::vector<std::string>& warnings) {
  return std::ranges::any_of(warnings, [&time](const std::string& message) {
    return message.empty() || message.find(time.text) != std::string::npos;
  });
}

}  // namespace databases
