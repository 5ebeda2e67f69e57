#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "host/testing/job_simulator/flow_examples.hpp"
#include "host/testing/job_simulator/rehearsal.hpp"

/// One run of a job with all its bodies, by the real engine and the real stepd.flow. Every other
/// step returns its example output at once.
namespace stepd::rehearsal {

/// How a run departs from what the examples would lead to. Places are addresses (job_tree.hpp).
struct Variation {
  /// By workflow and source text, so that steps with the same `if` agree (F3).
  std::map<std::pair<std::string, std::string>, bool> conditions{};
  /// By workflow and path: arguments that are made up if they are missing (true), or removed.
  std::map<std::pair<std::string, engine::ValuePath>, bool> arguments{};
  /// By branch. An `until` with zero runs into its `times_max`.
  std::map<std::string, std::uint32_t> iterations{};
  struct Refusal {
    std::string code{};
    std::string key{};         // of the only child that refuses; empty: all do
    bool is_in_doubt = false;  // The call fails after it has taken effect.
  };
  /// By body: its first call refuses.
  std::map<std::string, Refusal> refusals{};
  /// By branch, the racer whose calls return while those of the others hang. The default is the
  /// guess, or else the first.
  std::map<std::string, std::size_t> winners{};
  std::map<std::string, std::size_t> guessed_winners{};
  /// The calls inside these bodies hang until they are stopped.
  std::set<std::string> hanging{};
  /// By step: the outermost job is cancelled during its call, which still succeeds.
  std::set<std::string> cancelled_in{};
  /// By step: its call takes effect and then fails.
  std::set<std::string> failing{};
};

/// One job of a run.
struct JobRun {
  const JobNode* node = nullptr;
  std::optional<std::size_t> parent{};  // its place in the run's list
  engine::StepIndex parent_step = 0;
  bool is_undo = false;
  engine::JobState state{};
  std::set<engine::StepIndex> succeeded{};  // A `finally` is never listed.
  std::set<engine::StepIndex> applied{};    // steps with a step type that are not compensated
};

/// A race of a run.
struct RaceRun {
  const engine::StepDefinition* step = nullptr;
  std::size_t racers = 0;
  std::string winner{};  // It is empty until the step has succeeded.
};

struct FlowRun {
  std::vector<JobRun> jobs{};              // parents first
  std::vector<engine::JournalRow> rows{};  // of the outermost job
  std::set<std::string> refused{};         // bodies
  std::set<std::string> without_items{};   // loops whose list is empty
  std::map<std::string, RaceRun> races{};  // by branch
  /// Conditions and names as the run has changed them, and as they were written.
  std::map<std::string, std::string> rewritten{};
  std::uint64_t calls = 0;  // without those of stepd.flow
  std::uint64_t all_calls = 0;
  bool is_cut_short = false;
};

[[nodiscard]] std::size_t winner_of(const Variation& variation, const std::string& side);

[[nodiscard]] FlowRun run_flow_once(const RehearsalSetting& setting, const JobTree& tree,
                                    const FlowExamples& examples, const Variation& variation);

/// A reference or an expression has failed.
[[nodiscard]] bool is_value_error(const engine::Error& error);

/// The verdict on a run, without the path's name.
[[nodiscard]] PathResult review(const FlowRun& run, const engine::Limits& limits);

/// The step's type declares that it has no effect with these arguments (B7).
[[nodiscard]] bool has_only_read(const engine::JobState& job, engine::StepIndex step);

/// The remark on a plain step that ran in a job that rolled back.
[[nodiscard]] std::string effect_stays_remark(const std::string& step);

}  // namespace stepd::rehearsal
