#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

namespace stepd::schedule {

/// A minute on a local clock, in no particular zone.
using LocalMinute = std::chrono::local_time<std::chrono::minutes>;

/// A cron expression of five fields, as in crontab(5), with `L` for the last day of a month and
/// `MON#1` for its first Monday.
class Cron {
 public:
  /// The expression, or a message that says what is wrong and what to write. An expression that
  /// matches no date is refused.
  [[nodiscard]] static std::variant<Cron, std::string> parse(std::string_view text);

  /// The first match at or after this minute. Absent: there is none before the year 9999.
  [[nodiscard]] std::optional<LocalMinute> first_from(LocalMinute from) const;
  /// The last match at or before this minute. Absent: there is none since 1900.
  [[nodiscard]] std::optional<LocalMinute> last_until(LocalMinute until) const;
  /// How many of the first `minutes` minutes of a matching day match.
  [[nodiscard]] int matches_before(int minutes) const;

  /// The hour field begins with `*` (K3).
  [[nodiscard]] bool follows_clock() const { return follows_clock_; }

  friend bool operator==(const Cron&, const Cron&) = default;

 private:
  [[nodiscard]] bool matches(std::chrono::local_days day) const;
  [[nodiscard]] bool matches_any_date() const;
  /// The time of day of a matching day's match with this number, from 0.
  [[nodiscard]] std::chrono::minutes match_number(int number) const;

  // Bit n is set if the value n matches.
  std::uint64_t minutes_ = 0;
  std::uint64_t hours_ = 0;
  std::uint64_t days_ = 0;
  std::uint64_t months_ = 0;
  std::uint64_t weekdays_ = 0;       // 0 is Sunday
  std::uint64_t last_weekdays_ = 0;  // these match in the last seven days of a month
  std::uint64_t nth_weekdays_ = 0;   // Bit 7 × (n − 1) + weekday stands for `weekday#n`.
  bool last_day_ = false;
  bool either_day_ = false;  // neither day field begins with `*`
  bool follows_clock_ = false;
};

}  // namespace stepd::schedule
