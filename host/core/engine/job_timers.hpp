#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include "model/id.hpp"
#include "model/outcome.hpp"

namespace stepd::engine {

/// One due time of a job, on both clocks: the wall clock's, and when on the steady clock it is to
/// be looked at. A span goes by the steady clock, whatever the wall clock does; any other by that.
struct Timer {
  enum class OfJob : std::uint8_t { start, deadline };
  using Subject = std::variant<StepIndex, OfJob>;

  Subject subject;
  Due due;  // as recorded
  SteadyPoint look_at{};
  TimePoint at{};  // by the wall clock as it goes now

  [[nodiscard]] bool is_for(Subject other) const { return subject == other; }
  [[nodiscard]] bool is_span() const { return due.span > Duration::zero(); }

  /// `end`: when it is due by the wall clock as it goes now.
  static Timer set(Subject subject, Due due, TimePoint end, Now now) {
    Timer timer{subject, due, now.steady, end};
    Duration wait = std::max(Duration::zero(), end - now.wall);
    if (timer.is_span()) wait = std::min(wait, due.span);
    timer.look_at += wait;
    timer.at = std::min(end, now.wall + wait);
    return timer;
  }
  /// The wall clock was set.
  void follow(Now now) {
    if (is_span()) {
      at = now.wall + (look_at - now.steady);
    } else {
      look_at = now.steady + std::max(Duration::zero(), at - now.wall);
    }
  }
  [[nodiscard]] bool is_over(Now now) const {
    return is_span() ? now.steady >= look_at : now.wall >= at;
  }
};

/// Which job to look at next, by the steady clock.
class JobTimers {
 public:
  void set(JobId job, std::optional<SteadyPoint> before, std::optional<SteadyPoint> after) {
    if (before == after) return;
    if (before) by_time_.erase({*before, job});
    if (after) by_time_.insert({*after, job});
  }
  [[nodiscard]] std::optional<SteadyPoint> earliest() const {
    if (by_time_.empty()) return std::nullopt;
    return by_time_.begin()->first;
  }
  [[nodiscard]] std::vector<JobId> until(SteadyPoint time) const {
    std::vector<JobId> jobs;
    for (const auto& [at, job] : by_time_) {
      if (at > time) break;
      jobs.push_back(job);
    }
    return jobs;
  }

 private:
  std::set<std::pair<SteadyPoint, JobId>> by_time_;
};

}  // namespace stepd::engine
