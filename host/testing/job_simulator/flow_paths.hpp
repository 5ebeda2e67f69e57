#pragma once

#include <optional>
#include <string>
#include <vector>

#include "host/testing/job_simulator/flow_run.hpp"
#include "host/testing/job_simulator/scripted_jobs.hpp"

namespace stepd::rehearsal {

/// The paths of a job with expressions or control flow. The whole job runs once for each side of a
/// condition, each number of iterations, and each handler, winner, timeout and cleanup
/// (flow_run.hpp). The jobs of those runs are then played alone with every failure of their steps
/// (scripted_jobs.hpp).
class FlowPaths {
 public:
  /// Does the runs of the whole job. The arguments must outlive it.
  FlowPaths(const RehearsalSetting& setting, const JobTree& tree, const FlowExamples& examples);

  [[nodiscard]] Rehearsed play_all() const;
  /// With its journal. Absent: no path has this name.
  [[nodiscard]] std::optional<PathResult> play(const std::string& name) const;
  /// Why the path was left out; empty if it was not.
  [[nodiscard]] std::string why_omitted(const std::string& name) const;

 private:
  struct Target;
  void explore(const JobNode& node, const Variation& variation, const FlowRun& run);
  void explore_side(const Target& target, Variation variation, const FlowRun& before);
  void explore_branch(const Target& target, const engine::Branch& branch,
                      const Variation& variation, const FlowRun& run);
  void explore_loop(const Target& target, const engine::Branch& branch, const Variation& variation);
  void explore_handler(const Target& target, const engine::Branch& branch, std::size_t clause,
                       Variation variation);
  // The next four are defined in flow_cleanups.cpp.
  void explore_race(const JobNode& node, const engine::Branch& branch, const std::string& side,
                    const Variation& variation);
  void explore_timeout(const JobNode& body, Variation variation);
  void explore_compensation(const JobNode& node, const engine::StepDefinition& step,
                            const Variation& variation);
  void explore_finally(const JobNode& node, const Variation& variation);
  void explore_body(const JobNode& parent, const engine::Body& body, const Variation& variation,
                    const FlowRun& run);
  [[nodiscard]] std::optional<FlowRun> run(const std::string& name, Variation variation);
  void omit(const std::string& name, const std::string& why) {
    omitted_.push_back({.path = name, .why = why});
  }
  /// Of a path that better examples would allow.
  void omit_for_example(const std::string& name, const std::string& why);
  void record(const std::string& name, const FlowRun& run);

  const RehearsalSetting& setting_;
  const JobTree& tree_;
  const FlowExamples& examples_;
  ScriptedJobs scripted_;
  std::vector<PathResult> whole_;  // with their journals
  std::vector<Paths::Omitted> omitted_;
  std::vector<std::string> remarks_;
  std::uint64_t calls_ = 0;
  std::string cut_short_;
};

}  // namespace stepd::rehearsal
