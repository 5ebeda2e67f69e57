#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "host/core/runtime/host.hpp"
#include "model/time.hpp"

namespace stepd::http {

/// How many calls are over, and how many of them failed by their own doing.
struct CallCount {
  std::uint64_t calls = 0;
  std::uint64_t failed = 0;
};
[[nodiscard]] CallCount calls_over(const runtime::StepLoad& load);

/// What the calls of each step type came to in each minute of the last hour: who looks at a daemon
/// for the first time wants to know what happened before. Any thread.
class RecentCalls {
 public:
  /// Types of which no call was over are left out.
  struct Minute {
    engine::TimePoint end{};
    std::map<std::string, CallCount> types;
  };

  /// A minute is over: `loads` are what was counted since the host began.
  void note(engine::TimePoint now, const std::vector<runtime::StepLoad>& loads);
  /// The oldest first; the last one is still under way.
  [[nodiscard]] std::vector<Minute> minutes(engine::TimePoint now,
                                            const std::vector<runtime::StepLoad>& loads) const;

 private:
  [[nodiscard]] Minute since_last(engine::TimePoint now,
                                  const std::vector<runtime::StepLoad>& loads) const;

  static constexpr std::size_t minutes_max = 60;

  mutable std::mutex mutex_;  // guards all below
  std::map<std::string, CallCount> counted_;
  std::deque<Minute> minutes_;
};

}  // namespace stepd::http
