#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "host/testing/job_simulator/stage.hpp"
#include "tests/flow/scripted_steps.hpp"

namespace stepd::flow_tests {

/// A verb for the outermost job, or for its undo once it has one.
struct Moment {
  /// A step's name, or `-NAME` for its compensation, while that runs. Empty: every job has settled.
  std::string when{};
  engine::Verb verb{};
  bool is_later = false;  // The moment comes after that call, once no other runs.
};

/// The steps are written by `step_fields`.
struct FlowJob {
  std::shared_ptr<const engine::JobDefinition> definition{};  // owned by every run
  Script script{};
  std::vector<Moment> moments{};
};

[[nodiscard]] engine::Catalogue scripted_types();
/// Parses and validates a job; `workflows` are documents by name. Throws if it is refused.
[[nodiscard]] std::shared_ptr<const engine::JobDefinition> accepted(
    const std::string& job, const std::map<std::string, std::string>& workflows);

struct Conditions {
  std::set<rehearsal::CrashPoint> crashes{};
  /// Calls end in random order and after random delays, and jobs are paused and retried. Without
  /// it the oldest call ends first.
  std::optional<std::uint64_t> seed{};
  bool cancels = false;  // with a seed: any job may be cancelled, too
  /// With a seed: steps are skipped and abandoned and priorities change, also by path (B1). Jobs
  /// and bodies are also undone, rerun and deleted, and the jobs are counted (B3).
  bool uses_all_verbs = false;
};

struct FlowResult {
  /// Of the job and its undos: `succeeded OUTPUT` or `STATE CODE`, then `left:STEP` for each.
  std::string ending{};
  Ledger ledger{};
  bool was_disturbed = false;  // by a cancel, a timeout, or an operator's decision
  std::uint64_t commits = 0;
  std::size_t jobs = 0;
  std::set<std::string> reached_bodies{};  // the verbs that were accepted for a job with bodies
};

/// Runs until all jobs have settled. An operator resumes paused jobs and deals with parked steps,
/// which shows in the trace: `retry:NAME` after repairing the step, `left:NAME`, `resolve:NAME`
/// truthfully, and for a step with a body `skip:ID`, `retry:ID` or `resolve:ID`. Throws Breach.
[[nodiscard]] FlowResult run_job(const FlowJob& job, const Conditions& conditions);
/// The same on an empty store of any kind.
[[nodiscard]] FlowResult run_job(const FlowJob& job, const Conditions& conditions,
                                 storage::Store& store, storage::Reader& reader);

}  // namespace stepd::flow_tests
