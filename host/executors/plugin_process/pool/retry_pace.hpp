#pragma once

#include <algorithm>
#include <chrono>
#include <optional>

namespace stepd::contained {

/// Spreads the returns of calls that found no process, so that a backlog asks one call at a time.
class RetryPace final {
 public:
  using Clock = std::chrono::steady_clock;

  /// While calls are waiting, one of them returns at least this often.
  static constexpr Clock::duration spacing_max = std::chrono::seconds(5);

  void note_placed() { full_since_.reset(); }
  void note_waiting(Clock::time_point now) { full_since_ = full_since_.value_or(now); }

  /// Returns the delay of a call for which all processes are busy. The longer the running calls
  /// last, the less often the waiting ones ask.
  [[nodiscard]] Clock::duration delay_while_full(Clock::time_point now) {
    const Clock::duration full_for = now - full_since_.value_or(now);
    return next_delay(now, std::min({full_for / 2, 2 * delay_min + full_for / 8, spacing_max}));
  }

  /// Returns the delay of a call whose process is expected after `expected`.
  [[nodiscard]] Clock::duration delay_until_started(Clock::time_point now,
                                                    Clock::duration expected) {
    return std::max(expected, next_delay(now, std::chrono::milliseconds(2)));
  }

 private:
  static constexpr Clock::duration delay_min = std::chrono::milliseconds(100);
  static constexpr Clock::duration delay_max = std::chrono::seconds(30);

  [[nodiscard]] Clock::duration next_delay(Clock::time_point now, Clock::duration spacing) {
    last_return_ = std::min(std::max(last_return_, now) + spacing, now + delay_max);
    return std::max(last_return_ - now, delay_min);
  }

  std::optional<Clock::time_point> full_since_;
  Clock::time_point last_return_{};
};

}  // namespace stepd::contained
