#include "plugins/databases/offset_times.hpp"

#include <algorithm>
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

std::optional<std::string> with_utc_literals(std::string_view sql,
                                             const std::vector<stepd::JsonText>& parameters) {
  if (std::ranges::count(sql, '?') != std::ssize(parameters)) return std::nullopt;
  std::string written{sql};
  std::size_t at = 0;
  for (const stepd::JsonText& parameter : parameters) {
    at = written.find('?', at);
    const std::string_view json = parameter.text();
    const bool ends_in_z = json.ends_with("Z\"") || json.ends_with("z\"");
    const auto time = ends_in_z ? offset_time_at(json.substr(1)) : std::nullopt;
    // No character of a time needs escaping.
    if (time && time->text.size() + 2 == json.size())
      written.replace(at, 1, " '" + time->text + "' ");
    ++at;
  }
  if (written == sql) return std::nullopt;
  // A probe would change what this statement reads about the one before it.
  const auto lower = [](char letter) { return std::tolower(static_cast<unsigned char>(letter)); };
  for (const std::string_view name : {"row_count", "found_rows", "warning_count"}) {
    if (!std::ranges::search(sql, name, {}, lower, lower).empty()) return std::nullopt;
  }
  return written;
}

bool is_warned_of(const OffsetTime& time, const std::vector<std::string>& warnings) {
  return std::ranges::any_of(warnings, [&time](const std::string& message) {
    return message.empty() || message.find(time.text) != std::string::npos;
  });
}

}  // namespace databases
