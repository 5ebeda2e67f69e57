#include "host/core/engine/clock_leaps.hpp"

#include <algorithm>
#include <ranges>

namespace stepd::engine {
namespace {

constexpr Duration noticed_from = std::chrono::seconds(1);

/// A machine that sleeps every night is one leap a day. Spans older than so many end too early.
constexpr std::size_t leaps_max = 1000;

}  // namespace

Duration ClockLeaps::look(Now now) {
  const Duration offset = now.wall.time_since_epoch() - now.steady.time_since_epoch();
  const Duration leap = offset - offset_.value_or(offset);
  offset_ = offset;
  if (std::chrono::abs(leap) <= noticed_from) return Duration::zero();
  if (leap > Duration::zero()) {
    ahead_.push_back({now.wall - leap, leap});
    if (ahead_.size() > leaps_max) ahead_.pop_front();
    return leap;
  }
  for (Duration back = -leap; back > Duration::zero() && !ahead_.empty();) {
    const Duration taken = std::min(back, ahead_.back().by);
    back -= taken;
    ahead_.back().by -= taken;
    if (ahead_.back().by == Duration::zero()) ahead_.pop_back();
  }
  return leap;
}

TimePoint ClockLeaps::end_of(const Due& span) const {
  if (span.span == Duration::zero()) return span.at;
  const TimePoint began = span.at - span.span;
  TimePoint end = span.at;
  for (const Leap& leap : ahead_) {
    if (began <= leap.before) end += leap.by;
  }
  return end;
}

TimePoint ClockLeaps::ago(Duration age, TimePoint now) const {
  TimePoint then = now - age;
  for (const Leap& leap : ahead_ | std::views::reverse) {
    if (then > leap.before + leap.by) break;
    then -= leap.by;
  }
  return then;
}

}  // namespace stepd::engine
