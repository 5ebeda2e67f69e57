#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "model/definition.hpp"
#include "model/entry.hpp"
#include "model/index_set.hpp"
#include "model/record.hpp"
#include "model/step_state.hpp"

namespace stepd::engine {

/// What follows from the rest of a state and is kept beside it, so that no rule needs to look at
/// every step. Kept by `apply`.
struct JobProgress {
  // The direct successors of step i stand in `successors` from first_successor[i] to
  // first_successor[i + 1].
  std::vector<StepIndex> successors{};
  std::vector<std::uint32_t> first_successor{};
  IndexSet without_snapshot;  // their types have not been loaded since the submit
  IndexSet active;            // ready, running, stopping, retrying, suspended, parked
  std::vector<std::uint32_t> predecessors_open{};  // by step: those not yet succeeded or skipped
  std::vector<std::uint32_t> successors_open{};    // by step: those not yet back; while backward
  std::vector<bool> back{};  // compensated, left or nothing to undo, and so all steps after it
  IndexSet to_undo;        // what is to be compensated or probed next: all steps after it are back
  std::uint32_t open = 0;  // steps not at an end of the job's present direction
  std::uint32_t broods_open = 0;    // steps whose children have not all settled
  std::uint64_t turned_in_row = 0;  // The job has turned back in this row of its journal.
  friend bool operator==(const JobProgress&, const JobProgress&) = default;
};

[[nodiscard]] std::span<const StepIndex> successors_of(const JobProgress& progress, StepIndex step);

/// What an operator's request id stands for (O1).
struct AskedVerb {
  std::string verb{};
  std::optional<StepIndex> step{};
  std::string reason{};
  ContentHash content{};
  friend bool operator==(const AskedVerb&, const AskedVerb&) = default;
};

/// The fixed outcome of a job whose `finally` has begun (G2). Until it settles, such a job obeys
/// the rules of one that goes forward past its pivot, so `backward` is false and `past_pivot` is
/// true.
struct Ending {
  SettledState state = SettledState::succeeded;
  bool past_pivot = false;  // `JobState::past_pivot` had this value before.
  friend bool operator==(const Ending&, const Ending&) = default;
};

/// The steps that a workflow function has deferred (H11).
struct Deferrals {
  std::vector<DeferredStep> waiting{};  // The last one starts first.
  std::uint32_t next_number = 0;  // Their bodies are numbered after the function's operations.
  std::optional<std::uint32_t> last_started{};
  friend bool operator==(const Deferrals&, const Deferrals&) = default;
};

/// One job as the fold over its journal leaves it. Changes by `apply` only.
struct JobState {
  JobId id{};
  // Shared between this state and copies of it made for questions (why, show); never changes.
  std::shared_ptr<const JobDefinition> definition{};

  bool backward = false;
  bool past_pivot = false;
  bool paused = false;
  bool has_own_pause = false;  // an operator has paused this job, and not only one above it (B1)
  bool deadline_passed = false;
  bool is_forced = false;          // Its functions skip their clean-up (H17).
  bool chain_restarted = false;    // an operator has retried the message in hand (M18)
  std::optional<Gate> gate{};      // the next one that it has to pass before any step runs
  Rare<std::string> queue_key{};   // of the queue's permit that it holds
  Rare<Due> moved_start{};         // replaces the start time of its definition (K5)
  Rare<std::string> quarantine{};  // the failed assertion for which the job is quarantined
  Rare<std::set<std::string>> failure_ids{};  // Each has quarantined the job once (D8).
  Rare<std::map<StepIndex, Deferrals>> deferred{};
  Rare<HiddenEffect> hidden_effect{};
  std::vector<Notice> notices{};
  std::optional<Cause> cancel_wanted{};
  std::optional<Cause> cause{};  // why it turned back; the first one
  std::optional<Ending> ending{};
  std::optional<SettledState> settled{};
  std::vector<StepState> steps{};
  std::map<StepIndex, StepTypeSnapshot> late_snapshots{};  // of types unknown at submit
  std::map<std::string, AskedVerb> request_ids{};          // so that each verb has its effect once
  std::uint64_t calls = 0;
  std::uint64_t rows = 0;  // number of the last journal row
  std::int32_t priority = 0;
  TimePoint accepted_at{};
  TimePoint begun_at{};  // likewise; or its transaction's commit, or its start time
  std::optional<TimePoint> submitted_at{};  // This is the first submit of a prepared job (Q16).
  TimePoint last_at{};
  JobProgress progress;

  friend bool operator==(const JobState&, const JobState&) = default;
};

/// A job of which nothing is recorded yet.
[[nodiscard]] JobState fresh(JobId id, std::shared_ptr<const JobDefinition> definition);

/// The only thing that changes a state; recovery, reads and tests use it alike. Entries of a row
/// are applied after begin_row; the third form does both.
void begin_row(JobState& job, std::uint64_t number, TimePoint at);
void apply(JobState& job, const Entry& entry);
void apply(JobState& job, const JournalRow& row);

/// The state of a job as loaded; `after_row`, when given, sees every row once it is applied.
/// Throws UnreadableRecord.
using RowObserver = std::function<void(const JobState&, const JournalRow&)>;
[[nodiscard]] JobState fold(const LoadedJob& loaded, const RowObserver& after_row = {});

/// Absent while the step's type has never been loaded (J8).
[[nodiscard]] const StepTypeSnapshot* snapshot(const JobState& job, StepIndex step);

/// The job is an instance of a saga and goes on from letter to letter (M6).
[[nodiscard]] bool is_instance(const JobState& job);

/// Its transaction is undecided, and nothing of it runs (P2).
[[nodiscard]] bool is_prepared(const JobState& job);

/// When the job turns back unless it has succeeded; absent: never, or not yet known (P10, K1).
[[nodiscard]] std::optional<TimePoint> deadline_of(const JobState& job);

/// The job undoes another, whose effects are not its own: what execute left is that one's (J5).
[[nodiscard]] std::optional<JobId> undone_job(const JobDefinition& definition);

/// The branch of its control flow that the step runs (F2).
[[nodiscard]] std::uint32_t branch_of(const JobState& job, StepIndex step);

/// Its own pivot has succeeded; `JobState::past_pivot` is also true if it inherited that (F8).
[[nodiscard]] bool has_passed_own_pivot(const JobState& job);

/// Returns the state in which the job settles once all its steps are at an end (C6).
[[nodiscard]] SettledState end_state_of(const JobState& job);

/// What every call of the step is given (J7).
[[nodiscard]] const text::JsonText& args_of(const JobState& job, StepIndex step);

/// True while the effect of the step is one that a compensation would have to undo (C1).
[[nodiscard]] bool needs_compensation(const JobState& job, StepIndex step);

/// An application has committed the job with its own data, and it has ended without success (P16).
[[nodiscard]] bool failed_after_commit(const JobState& job);
/// A schedule's job has failed, and no later one covers its period since `previous_run_at` (K9).
[[nodiscard]] bool leaves_period_open(const JobState& job);

/// A replay of this job may use its idempotency keys again: it has failed, and has neither
/// compensated a step nor started a job. Otherwise its descendants decide (A11).
[[nodiscard]] bool can_reuse_keys(const JobState& job);

[[nodiscard]] inline bool is_in_call(const StepState& step) {
  return std::holds_alternative<Running>(step.condition) ||
         std::holds_alternative<Stopping>(step.condition);
}

/// A person is to look at the step: it is parked, or its compensation has been tried for long (C5).
[[nodiscard]] inline bool wants_attention(const StepState& step) {
  return step.attention || std::holds_alternative<Parked>(step.condition);
}

}  // namespace stepd::engine
