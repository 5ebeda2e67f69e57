#include "host/core/schedule/cron.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <span>
#include <utility>
#include <vector>

namespace stepd::schedule {
namespace {

namespace chrono = std::chrono;

constexpr std::size_t cron_bytes_max = 1000;
constexpr unsigned weeks_max = 5;  // A weekday comes at most so often in a month.
constexpr int minutes_per_day = 24 * 60;
constexpr chrono::local_days first_day{chrono::year(1900) / 1 / 1};
constexpr chrono::local_days final_day{chrono::year(9998) / 12 / 31};

constexpr std::array<std::string_view, 12> month_names{
    "january", "february", "march",     "april",   "may",      "june",
    "july",    "august",   "september", "october", "november", "december"};
constexpr std::array<std::string_view, 7> weekday_names{
    "sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"};

struct Field {
  std::string_view name;
  int low = 0;
  int high = 0;
  std::string_view values;                    // for messages
  std::span<const std::string_view> names{};  // of the values from `low` on
};
constexpr Field minute_field{"minute", 0, 59, "0-59"};
constexpr Field hour_field{"hour", 0, 23, "0-23"};
constexpr Field day_field{"day of month", 1, 31, "1-31, or L for the last day"};
constexpr Field month_field{"month", 1, 12, "1-12 or JAN-DEC", month_names};
constexpr Field weekday_field{"day of week", 0, 7,
                              "0-7 or SUN-SAT (0 and 7 are Sunday), or 5L for a month's last "
                              "Friday, or MON#1 for its first Monday",
                              weekday_names};

constexpr std::array<std::pair<std::string_view, std::string_view>, 7> shorthands{{
    {"@hourly", "0 * * * *"},
    {"@daily", "0 0 * * *"},
    {"@midnight", "0 0 * * *"},
    {"@weekly", "0 0 * * 0"},
    {"@monthly", "0 0 1 * *"},
    {"@yearly", "0 0 1 1 *"},
    {"@annually", "0 0 1 1 *"},
}};

constexpr std::uint64_t bit(unsigned place) { return std::uint64_t{1} << place; }
constexpr bool has_bit(std::uint64_t bits, unsigned place) { return (bits & bit(place)) != 0; }

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  while (true) {
    const std::size_t end = text.find(separator);
    parts.push_back(text.substr(0, end));
    if (end == std::string_view::npos) return parts;
    text.remove_prefix(end + 1);
  }
}

/// In lower case, with spaces for all blanks and a question mark for what is not printable ASCII.
std::string normalized(std::string_view text) {
  std::string plain(text);
  for (char& letter : plain) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
    if (letter == '\t' || letter == '\n' || letter == '\r') letter = ' ';
    if (letter < ' ' || letter > '~') letter = '?';
  }
  return plain;
}

std::optional<int> whole_number(std::string_view text) {
  int number = 0;
  const char* const end = text.data() + text.size();
  const auto read = std::from_chars(text.data(), text.data() + text.size(), number);
  if (read.ec != std::errc() || read.ptr != end) return std::nullopt;
  return number;
}

std::optional<int> value_in(const Field& field, std::string_view text) {
  for (int at = 0; at < std::ssize(field.names); ++at) {
    const std::string_view name = field.names[static_cast<std::size_t>(at)];
    if (text.size() >= 3 && name.starts_with(text)) return field.low + at;
  }
  const auto number = whole_number(text);
  return number && *number >= field.low && *number <= field.high ? number : std::nullopt;
}

/// Reads fields, and keeps the first problem.
class FieldReader {
 public:
  struct Values {
    std::uint64_t plain = 0;
    std::uint64_t last = 0;  // those written with L
    std::uint64_t nth = 0;   // those written with #
  };

  Values read(const Field& field, std::string_view text) {
    Values values;
    for (const std::string_view item : split(text, ',')) {
      const bool takes_last = &field == &weekday_field && item.ends_with('l');
      const auto weekday =
          takes_last ? value_in(field, item.substr(0, item.size() - 1)) : std::nullopt;
      if (weekday) {
        values.last |= bit(static_cast<unsigned>(*weekday % 7));
      } else if (&field == &day_field && item == "l") {
        values.last = 1;
      } else if (item.find('#') != std::string_view::npos) {
        values.nth |= nth_weekday(field, item);
      } else {
        values.plain |= range(field, item);
      }
    }
    return values;
  }

  [[nodiscard]] const std::string& problem() const { return problem_; }

 private:
  std::uint64_t nth_weekday(const Field& field, std::string_view item) {
    if (&field != &weekday_field) {
      return refuse(field, item, "# belongs in the day of week field, as in \"0 9 * * MON#1\"");
    }
    const std::size_t mark = item.find('#');
    const auto weekday = value_in(field, item.substr(0, mark));
    if (!weekday) {
      return refuse(field, item,
                    "write one day of the week before #, and list several as MON#1,TUE#1");
    }
    const int week = whole_number(item.substr(mark + 1)).value_or(0);
    if (week < 1 || std::cmp_greater(week, weeks_max)) {
      return refuse(field, item,
                    "write one number from 1 to 5 after #, and list several as MON#1,MON#3; the "
                    "last Friday is 5L");
    }
    return bit(static_cast<unsigned>(7 * (week - 1) + *weekday % 7));
  }

  std::uint64_t range(const Field& field, std::string_view item) {
    const std::vector<std::string_view> stepped = split(item, '/');
    const std::vector<std::string_view> ends = split(stepped.front(), '-');
    const bool is_all = stepped.front() == "*";
    const bool has_step = stepped.size() == 2;
    const auto from = is_all ? field.low : value_in(field, ends.front());
    auto to = is_all || (has_step && ends.size() == 1) ? field.high : value_in(field, ends.back());
    if (!from || !to || ends.size() > 2 || stepped.size() > 2) {
      return refuse(field, item,
                    "use *, or values, ranges, steps and lists of " + std::string(field.values));
    }
    if (&field == &weekday_field && *to == 0 && *from > 0) to = 7;  // as in MON-SUN
    if (*from > *to) {
      return refuse(field, item, "a range cannot wrap around, so write two with a comma between");
    }
    const int step = has_step ? whole_number(stepped.back()).value_or(0) : 1;
    const int step_max = field.high - field.low + 1;
    if (step < 1 || step > step_max) {
      return refuse(field, item,
                    "a step must be from 1 to " + std::to_string(step_max) +
                        "; for another interval use every instead of cron");
    }
    std::uint64_t bits = 0;
    for (int value = *from; value <= *to; value += step) bits |= bit(static_cast<unsigned>(value));
    return bits;
  }

  std::uint64_t refuse(const Field& field, std::string_view item, const std::string& remedy) {
    if (!problem_.empty()) return 0;
    problem_ = "has \"" + std::string(item.substr(0, 40)) + "\" in its " + std::string(field.name) +
               " field: " + remedy;
    return 0;
  }

  std::string problem_;
};

constexpr const char* quartz_hint =
    "; if the line comes from Quartz or EventBridge, write its days of the week as names, because "
    "1 is Sunday there and Monday here";

std::string wrong_field_count(std::size_t count) {
  const bool has_seconds = count == 6 || count == 7;
  return "has " + std::to_string(count) + (count == 1 ? " field" : " fields") +
         ", but must have 5: minute, hour, day of month, month and day of week, as in \"30 2 * * "
         "*\"" +
         (has_seconds ? "; leave out seconds, years and commands, and use every for an interval "
                        "under a minute"
                      : "");
}

}  // namespace

std::variant<Cron, std::string> Cron::parse(std::string_view text) {
  if (text.size() > cron_bytes_max) return "is longer than 1000 bytes: use ranges and steps";
  const std::string plain = normalized(text);
  std::vector<std::string_view> fields = split(plain, ' ');
  std::erase(fields, std::string_view());
  if (!fields.empty() && fields.front().starts_with('@')) {
    for (const auto& [name, meaning] : shorthands) {
      if (fields.size() == 1 && fields.front() == name) return parse(meaning);
    }
    return "is not a known shorthand: use @hourly, @daily, @weekly, @monthly or @yearly, or use "
           "every instead of cron for an interval";
  }
  if (plain.find("tz=") != std::string::npos)
    return "names a time zone: put that in the field zone";
  if (plain.find(", ") != std::string::npos) return "has a blank after a comma: write lists as 1,2";
  // Only Quartz and its relatives have "?", and most of their lines begin with seconds.
  const bool may_be_quartz =
      plain.find('?') != std::string::npos || fields.size() == 6 || fields.size() == 7;
  const std::string hint = may_be_quartz ? quartz_hint : "";
  if (fields.size() != 5) return wrong_field_count(fields.size()) + hint;
  FieldReader reader;
  Cron cron;
  cron.minutes_ = reader.read(minute_field, fields[0]).plain;
  cron.hours_ = reader.read(hour_field, fields[1]).plain;
  const FieldReader::Values days = reader.read(day_field, fields[2]);
  cron.months_ = reader.read(month_field, fields[3]).plain;
  const FieldReader::Values weekdays = reader.read(weekday_field, fields[4]);
  if (!reader.problem().empty()) return reader.problem() + hint;
  cron.days_ = days.plain;
  cron.last_day_ = days.last != 0;
  cron.weekdays_ = (weekdays.plain | weekdays.plain >> 7U) & (bit(7) - 1);
  cron.last_weekdays_ = weekdays.last;
  cron.nth_weekdays_ = weekdays.nth;
  cron.either_day_ = !fields[2].starts_with('*') && !fields[4].starts_with('*');
  cron.follows_clock_ = fields[1].starts_with('*');
  if (!cron.matches_any_date()) {
    return "never fires, because none of its months has such a day: use another day, or L for the "
           "last day of the month";
  }
  return cron;
}

/// Every date falls on every day of the week in some year.
bool Cron::matches_any_date() const {
  if (either_day_) return true;
  std::uint64_t in_nth_weeks = 0;
  for (unsigned week = 0; week < weeks_max; ++week) {
    const std::uint64_t seven = (bit(7) - 1) << (7 * week);
    if ((nth_weekdays_ & seven) != 0) in_nth_weeks |= seven << 1U;  // Days count from 1.
  }
  for (unsigned month = 1; month <= 12; ++month) {
    if (!has_bit(months_, month)) continue;
    const auto length =
        static_cast<unsigned>((chrono::year(2000) / chrono::month(month) / chrono::last).day());
    const unsigned shortest = month == 2 ? 28 : length;
    std::uint64_t days = days_ & (bit(length + 1) - 1);
    if (last_day_) days |= bit(length) | bit(shortest);
    const bool is_in_last_week = last_weekdays_ != 0 && days >> (shortest - 6) != 0;
    if ((weekdays_ != 0 && days != 0) || is_in_last_week || (days & in_nth_weeks) != 0) return true;
  }
  return false;
}

bool Cron::matches(chrono::local_days day) const {
  const chrono::year_month_day date(day);
  if (!has_bit(months_, static_cast<unsigned>(date.month()))) return false;
  const auto number = static_cast<unsigned>(date.day());
  const auto length = static_cast<unsigned>((date.year() / date.month() / chrono::last).day());
  const unsigned weekday = chrono::weekday(day).c_encoding();
  const bool by_number = has_bit(days_, number) || (last_day_ && number == length);
  const bool by_weekday = has_bit(weekdays_, weekday) ||
                          has_bit(nth_weekdays_, (number - 1) / 7 * 7 + weekday) ||
                          (has_bit(last_weekdays_, weekday) && number + 7 > length);
  return either_day_ ? by_number || by_weekday : by_number && by_weekday;
}

int Cron::matches_before(int minutes) const {
  const auto hour = static_cast<unsigned>(minutes / 60);
  const auto minute = static_cast<unsigned>(minutes % 60);
  return std::popcount(hours_ & (bit(hour) - 1)) * std::popcount(minutes_) +
         (has_bit(hours_, hour) ? std::popcount(minutes_ & (bit(minute) - 1)) : 0);
}

chrono::minutes Cron::match_number(int number) const {
  const auto nth_bit = [](std::uint64_t bits, int skipped) {
    for (; skipped > 0; --skipped) bits &= bits - 1;
    return std::countr_zero(bits);
  };
  const int per_hour = std::popcount(minutes_);
  return chrono::hours(nth_bit(hours_, number / per_hour)) +
         chrono::minutes(nth_bit(minutes_, number % per_hour));
}

std::optional<LocalMinute> Cron::first_from(LocalMinute from) const {
  auto day = chrono::floor<chrono::days>(from);
  const int passed = matches_before(static_cast<int>((from - day).count()));
  if (day <= final_day && passed < matches_before(minutes_per_day) && matches(day)) {
    return day + match_number(passed);
  }
  while (++day <= final_day) {
    if (matches(day)) return day + match_number(0);
  }
  return std::nullopt;
}

std::optional<LocalMinute> Cron::last_until(LocalMinute until) const {
  auto day = chrono::floor<chrono::days>(until);
  const int passed = matches_before(static_cast<int>((until - day).count()) + 1);
  if (day >= first_day && passed > 0 && matches(day)) return day + match_number(passed - 1);
  while (--day >= first_day) {
    if (matches(day)) return day + match_number(matches_before(minutes_per_day) - 1);
  }
  return std::nullopt;
}

}  // namespace stepd::schedule
