#pragma once

#include <deque>
#include <optional>

#include "model/time.hpp"
#include "model/wait.hpp"

namespace stepd::engine {

/// When the wall clock has leapt since this host began, by the steady one: a span that began before
/// a leap has as much longer to go by the wall clock as that went ahead (T1). What began before
/// this host did is taken to have begun just before its first look.
class ClockLeaps {
 public:
  /// How far the wall clock has leapt since the last look, below zero: back; zero: it has gone on,
  /// give or take a second.
  Duration look(Now now);

  /// When a span ends, by the wall clock as it goes now. What is due by the wall clock stays so.
  [[nodiscard]] TimePoint end_of(const Due& span) const;

  /// What was recorded before this instant is as old as `age`, or older.
  [[nodiscard]] TimePoint ago(Duration age, TimePoint now) const;

 private:
  struct Leap {
    TimePoint before{};  // the last instant that the clock had shown
    Duration by{};       // ahead
  };

  std::optional<Duration> offset_{};  // of the wall clock from the steady one
  std::deque<Leap> ahead_{};          // a leap back takes leaps ahead away
};

}  // namespace stepd::engine
