#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "tests/limits/test_host.hpp"

namespace stepd::limits_tests {

struct VerbFor {
  std::string job{};  // the oldest of this name
  engine::Verb verb{};
};
struct Downtime {
  Duration length{};
};
struct ClockLeap {
  Duration by{};
};

struct Act {
  int at_ms = 0;
  std::variant<SemaphoreSpec, ScheduleSpec, JobSpec, VerbFor, Downtime, ClockLeap> what{};
};

/// A call takes as long as its step says, counted from the first attempt that was not answered. A
/// compensation takes 100 ms, and a call that is asked to stop ends at once.
struct Scenario {
  std::string name{};  // begins with its rule
  std::vector<Act> acts{};
  int outage_ms = 0;       // until then, calls ask for a retry
  std::string timeline{};  // without a crash; see TestHost::timeline
  /// With any crash too: the jobs that do not succeed, oldest first, as `NAME:CODE`.
  std::string failures{};
};

[[nodiscard]] std::vector<Scenario> scenarios();

struct ScenarioResult {
  std::string timeline{};
  std::string failures{};
  std::size_t jobs = 0;
  std::uint64_t commits = 0;
};

/// Runs until all jobs have settled. Throws Breach.
[[nodiscard]] ScenarioResult run_scenario(const Scenario& scenario, const HostOptions& options);

}  // namespace stepd::limits_tests
