#pragma once

#include <set>
#include <string>
#include <vector>

#include "host/testing/job_simulator/flow_run.hpp"

namespace stepd::rehearsal {

/// One job of a run, to be played alone like a job without control flow: its conditions are as they
/// were in the run, and each step with a body is a scripted step that returns what it did then.
struct ScriptedJob {
  std::string prefix{};        // of its paths' names
  RehearsalSetting setting{};  // selects its paths
  std::size_t steps = 0;       // that fail in those paths
};

/// Hands out every step once, in the first run in which it succeeds.
class ScriptedJobs {
 public:
  explicit ScriptedJobs(RehearsalSetting setting);

  /// Adds all failures of the steps that are new, and a refusal of each known step that comes after
  /// one of them, which rolls the new ones back. The latter paths are named after the run.
  void add(const FlowRun& run, const std::string& name);

  [[nodiscard]] const std::vector<ScriptedJob>& all() const { return all_; }

 private:
  [[nodiscard]] RehearsalSetting setting_for(const FlowRun& run, std::size_t place) const;

  RehearsalSetting setting_;
  std::set<std::string> known_;  // steps
  std::vector<ScriptedJob> all_;
};

}  // namespace stepd::rehearsal
