#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "host/core/rules/job_state.hpp"
#include "model/call_request.hpp"
#include "model/catalogue.hpp"
#include "model/entry.hpp"
#include "model/verb.hpp"

/// The rules of a job, as pure functions of its state: what an event means (`decide`), what follows
/// from a state by itself (`follow`), and what starting a call takes (`start`). They return journal
/// entries; the caller applies them, commits them, and only then lets anything happen outside.
///
/// The job goes forward until a step is abandoned, an operator cancels or the deadline passes; from
/// then on backward, and never forward again. Once its pivot has succeeded it only goes forward.
///
///   forward ──▶ past pivot ──▶ succeeded
///      └─▶ backward ──▶ compensated | cancelled | failed
namespace stepd::engine {

/// Counts the blocks that this host has placed with `one_of`, by pattern and step type (U23).
using LabelTurns = std::map<std::string, std::uint32_t>;

/// What the rules are told beside the state.
struct Rulebook {
  TimePoint now{};
  const Catalogue& catalogue;
  const PolicyDefaults& defaults;
  std::uint32_t attention_after = 10;
  std::uint32_t crashes_max = 3;
  std::size_t args_bytes_max = Limits{}.args_bytes_max;  // resolved
  bool simulates_waits = false;                          // See EngineSettings.
  std::uint32_t losses_max = 10;                         // in a row, of one step (A4)
  // These counters are all that the rules change. Without them, each turn is the first.
  LabelTurns* label_turns = nullptr;
};

struct CallTooLong {
  std::uint64_t call = 0;
  bool silent = false;
  bool is_stuck = false;  // See CallOverran.
};
/// Waits of these steps, or the job's way forward, have reached their time.
struct TimePassed {
  std::vector<StepIndex> steps;
  bool deadline = false;
  std::optional<Due> time_out{};  // of a saga's instance: the one that is over
  bool start = false;             // the job's start time (K1)
};
/// The host that ran the job's calls is gone, `alive` ones apart; of some it is proven that they
/// crashed it.
struct HostGone {
  std::set<std::uint64_t> crashed;
  std::set<std::uint64_t> alive;
};
/// The store will not keep what the job's last turn wanted recorded (D1).
struct RecordRefused {};
struct HostEnding {
  std::set<std::uint64_t> kept{};  // These calls go on, for the next host to adopt (U12).
  bool spares_requests = false;    // So do the requests that may write (A12).
};
/// The store has given an event to a wait of this job (W2).
struct EventArrived {
  GivenEvent given;
};

/// What the store counts of a step's children (W3).
struct ChildrenCame {
  ChildCounts counts;
};
/// The job that started this one has turned back, or has discarded this job alone (G3).
struct ParentTurnedBack {
  bool is_discarded = false;
};
/// An overlap policy drops or cancels the job (Q6).
struct Overlapped {};

using JobEvent = std::variant<CallTooLong, TimePassed, HostGone, RecordRefused, HostEnding, Verb,
                              EventArrived, ChildrenCame, ParentTurnedBack, Overlapped>;

/// Changes nothing, and that is all right: late and repeated reports are normal life.
struct Ignored {
  enum class Why : std::uint8_t { late_report, nothing_due, repeated_request, no_change };
  Why why = Why::no_change;
  friend bool operator==(const Ignored&, const Ignored&) = default;
};
using Entries = std::vector<Entry>;
using Decision = std::variant<Entries, Ignored, Refused>;

[[nodiscard]] Decision decide(const JobState& job, const JobEvent& event, const Rulebook& rules);
/// The end of a call; apart from the other events, for an outcome may be large.
[[nodiscard]] Decision end_call(const JobState& job, std::uint64_t call, const Outcome& outcome,
                                const Rulebook& rules);

/// The answer to a verb that does not end the job's quarantine (D8).
[[nodiscard]] Refused refusal_in_quarantine(const JobState& job);

/// What one job may still spend on conditions in one turn, in the cost units of F1 (B8). The step
/// whose conditions exceed it is finished, so every turn makes progress.
struct ConditionBudget {
  std::size_t left = std::size_t{1} << 20U;
};

/// What the state itself demands next; apply it and ask again until it is empty. Settling comes
/// last of all. Conditions are charged to the budget, and stay unevaluated once that is spent.
[[nodiscard]] Entries follow(const JobState& job, const Rulebook& rules, ConditionBudget& budget);

/// The step is ready, but must not start before `follow` has evaluated its condition (F2).
[[nodiscard]] bool awaits_condition(const JobState& job, StepIndex step);
/// `follow` would evaluate a condition if it had a budget.
[[nodiscard]] bool has_conditions_left(const JobState& job);

/// The build that would run the step's next call; null: none is there. Points into the catalogue,
/// and may be another host's.
[[nodiscard]] const StepType* build_for(const JobState& job, StepIndex step,
                                        const Catalogue& catalogue);

/// Why a ready step cannot start now, though there may be a slot for it.
enum class Obstacle : std::uint8_t {
  none,
  paused,
  type_missing,
  version_unfit,
  build_missing,
  gate,
  elsewhere,  // another host has its build (N8)
  bodies      // those of a skipped step before it have not settled (B1)
};
[[nodiscard]] Obstacle obstacle(const JobState& job, StepIndex step, const Catalogue& catalogue);

/// The arguments that the ready step's next call will get; absent if they cannot be resolved.
[[nodiscard]] std::optional<text::JsonText> next_args(const JobState& job, StepIndex step,
                                                      const Rulebook& rules);

/// What starting the ready step takes: its arguments (J7) and a call, or giving it up because they
/// cannot be resolved. The step must have no obstacle. `pool` is the chosen one, for a worker's
/// step.
[[nodiscard]] Entries start(const JobState& job, StepIndex step, const Rulebook& rules,
                            const StepType* pool = nullptr);

/// The call that is now running, as a request.
[[nodiscard]] CallRequest request_of(const JobState& job, StepIndex step, Epoch epoch);

/// The policy of the step's present phase.
[[nodiscard]] const RetryPolicy& policy_of(const StepTypeSnapshot& type, Phase phase);

}  // namespace stepd::engine
