#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "model/content_hash.hpp"
#include "model/definition.hpp"
#include "model/id.hpp"
#include "model/outcome.hpp"
#include "model/step_state.hpp"
#include "model/usage.hpp"

/// What a journal is made of. State is a fold over entries and changes by nothing else, so each
/// entry carries absolute values (a call's number, the attempts made so far), never increments:
/// the middle of a long series of calls can be dropped and the fold ends the same (D6).
namespace stepd::engine {

/// The job was accepted. Always the first entry.
struct Submitted {
  friend bool operator==(const Submitted&, const Submitted&) = default;
};

/// A type unknown at submit has been loaded: from here on the step keeps this snapshot (J2).
/// Also: a later version of a saga has saved the state of this instance (M20).
/// Or: the step has gained a compensation (C9), or has succeeded without one (C10).
struct SnapshotCompleted {
  StepIndex step = 0;
  StepTypeSnapshot snapshot{};
  friend bool operator==(const SnapshotCompleted&, const SnapshotCompleted&) = default;
};

/// What every call of the step sees (J7); written only when it differs from the definition.
struct ArgumentsResolved {
  StepIndex step = 0;
  text::JsonText args{};
  friend bool operator==(const ArgumentsResolved&, const ArgumentsResolved&) = default;
};

struct CallStarted {
  StepIndex step = 0;
  Phase phase = Phase::execute;
  std::uint64_t call = 0;     // its number within the job
  std::uint32_t attempt = 1;  // charged attempts of this phase, this one included
  std::uint32_t calls = 1;    // calls of this phase, this one included
  std::uint32_t version = 1;  // of the step type
  ModuleHash module{};
  Duration request_timeout{};  // A service may work on the call so long. If zero, C8 ignores it.
  WorkerCall worker{};
  Rare<CallTimeouts> raised{};  // The call has these in place of its step's recorded ones (A5).
  friend bool operator==(const CallStarted&, const CallStarted&) = default;
};

/// What a call reported, or what became of it. What follows from it stands in a StepMoved.
struct CallEnded {
  StepIndex step = 0;
  std::uint64_t call = 0;
  OutcomeKind outcome = OutcomeKind::succeeded;
  text::JsonText output{};
  Error error{};
  Usage used{};
  bool is_suspect = false;  // Outcome explains this and the next.
  std::string worker{};
  friend bool operator==(const CallEnded&, const CallEnded&) = default;
};

/// The step's new state, whole.
struct StepMoved {
  StepIndex step = 0;
  Phase phase = Phase::execute;
  Effect effect = Effect::none;
  std::uint32_t attempts = 0;        // charged in this phase since its count last began
  bool in_doubt = false;             // how its last call ended is not known
  bool resuming = false;             // its next call goes on where the last one suspended
  std::uint32_t crashes_in_row = 0;  // on the module of its last call (A7)
  std::uint32_t lost_in_row = 0;     // calls lost with their host, and no other outcome since (A4)
  StepCondition to{};
  text::JsonText output{};  // an operator's or a probe's; empty: as before
  std::optional<Unanswered> unanswered{};
  friend bool operator==(const StepMoved&, const StepMoved&) = default;
};

/// The step runs longer than its policy's attention threshold (C5): flagged until it succeeds.
struct AttentionRaised {
  StepIndex step = 0;
  friend bool operator==(const AttentionRaised&, const AttentionRaised&) = default;
};

/// The job goes backward from here on (C1).
struct TurnedBack {
  Cause cause{};
  friend bool operator==(const TurnedBack&, const TurnedBack&) = default;
};

/// A cancel or a deadline that waits for a pivot to be decided (C4).
struct CancelNoted {
  Cause cause{};
  friend bool operator==(const CancelNoted&, const CancelNoted&) = default;
};

/// The deadline passed without a rollback: past the pivot (C4), or in a body whose waits may have
/// ended in time (E14).
struct DeadlinePassed {
  friend bool operator==(const DeadlinePassed&, const DeadlinePassed&) = default;
};

struct Paused {
  friend bool operator==(const Paused&, const Paused&) = default;
};
struct Resumed {
  friend bool operator==(const Resumed&, const Resumed&) = default;
};

/// A verb an operator used; the entries after it in the same row are its effect (O1).
struct OperatorActed {
  std::string verb{};
  std::string request_id{};
  std::string actor{};
  std::string reason{};
  std::optional<StepIndex> step{};
  ContentHash content{};
  friend bool operator==(const OperatorActed&, const OperatorActed&) = default;
};

struct Settled {
  SettledState state = SettledState::succeeded;
  friend bool operator==(const Settled&, const Settled&) = default;
};

/// A wait with a key is over; a StepMoved says where the step goes. Kept for good, unlike the calls
/// around it: every later call of the phase is told of it (W2).
struct WaitEnded {
  StepIndex step = 0;
  EndedWait as{};
  friend bool operator==(const WaitEnded&, const WaitEnded&) = default;
};

/// The step started so many jobs; those of a name it had used before were there already (W3).
struct ChildrenSpawned {
  StepIndex step = 0;
  std::uint32_t count = 0;
  std::uint32_t next_number = 0;  // See Deferrals. It is zero if no deferred step waits.
  friend bool operator==(const ChildrenSpawned&, const ChildrenSpawned&) = default;
};

/// How far the children of a step have come, where that ends a wait or lets the job go on.
struct ChildrenSettled {
  StepIndex step = 0;
  std::uint32_t spawned = 0;  // all there are
  std::uint32_t settled = 0;
  std::uint32_t unsuccessful = 0;             // of those settled
  std::optional<TimePoint> requests_until{};  // See `ChildCounts`.
  friend bool operator==(const ChildrenSettled&, const ChildrenSettled&) = default;
};

/// From here on the job has this priority; until then, that of its definition.
struct PriorityChanged {
  std::int32_t priority = 0;
  friend bool operator==(const PriorityChanged&, const PriorityChanged&) = default;
};

/// From here on calls of the step that do not execute go to this build, for as long as it is there;
/// to none: to the one its job's pin names.
struct BuildBound {
  StepIndex step = 0;
  ModuleHash module{};
  friend bool operator==(const BuildBound&, const BuildBound&) = default;
};

/// An instance of a saga has a letter in its hand, until it waits for the next one (M8).
struct LetterTaken {
  StepIndex step = 0;
  std::uint64_t wait = 0;  // the call that had asked for it
  Letter letter{};
  friend bool operator==(const LetterTaken&, const LetterTaken&) = default;
};

/// The letter in its hand is given up; the instance goes on without it (M11).
struct LetterDropped {
  StepIndex step = 0;
  EventNumber letter{};
  Error error{};
  friend bool operator==(const LetterDropped&, const LetterDropped&) = default;
};

/// All time-outs that the instance has from here on.
struct TimeoutsSet {
  StepIndex step = 0;
  std::vector<Timeout> timeouts{};
  friend bool operator==(const TimeoutsSet&, const TimeoutsSet&) = default;
};

/// The step has become ready and its conditions have been evaluated, once (F2).
struct ConditionEvaluated {
  StepIndex step = 0;
  Choice choice{};
  friend bool operator==(const ConditionEvaluated&, const ConditionEvaluated&) = default;
};

/// The job has passed a gate (K1, S1, Q1).
struct Admitted {
  Gate gate = Gate::queue;
  std::optional<std::string> key{};  // of the queue's permit
  friend bool operator==(const Admitted&, const Admitted&) = default;
};

/// An operator has moved the start time of a delayed job (K5).
struct Rescheduled {
  NewStart start{};
  friend bool operator==(const Rescheduled&, const Rescheduled&) = default;
};

/// The step's workflow function has deferred a step (H11).
struct StepDeferred {
  StepIndex step = 0;
  DeferredStep deferred{};
  std::uint32_t next_number = 0;  // See Deferrals.
  friend bool operator==(const StepDeferred&, const StepDeferred&) = default;
};

/// The last of the function's waiting deferred steps starts, as the body with this number.
struct DeferredStarted {
  StepIndex step = 0;
  std::uint32_t number = 0;
  friend bool operator==(const DeferredStarted&, const DeferredStarted&) = default;
};

/// The step has become ready, and the template in its `runs_on` has this value (U13).
struct LabelResolved {
  StepIndex step = 0;
  text::JsonText runs_on{};
  std::uint32_t turn = 0;  // With `one_of`, this number from 1 selects among the labels (U23).
  friend bool operator==(const LabelResolved&, const LabelResolved&) = default;
};

/// The retry has waited long enough for another worker, and may return to the last one. After a
/// second such entry, it may also go to a resting one (U20).
struct AvoidanceEnded {
  StepIndex step = 0;
  friend bool operator==(const AvoidanceEnded&, const AvoidanceEnded&) = default;
};

/// The job has failed an assertion of stepd, and rests until an operator's next verb (D8).
struct Quarantined {
  std::string failure_id{};  // One failure quarantines the job only once.
  std::string assertion{};
  friend bool operator==(const Quarantined&, const Quarantined&) = default;
};

/// This step, or a body below it, may have left an effect: an operation has lost to a timer (H9),
/// or a function's clean-up is unfinished (H17). The job is flagged for the last such entry.
struct HiddenEffect {
  StepIndex step = 0;
  std::string fact{};  // It is never empty.
  friend bool operator==(const HiddenEffect&, const HiddenEffect&) = default;
};

/// An operator has checked the step's hidden effect, which ends the job's flag (H9).
struct HiddenEffectResolved {
  StepIndex step = 0;
  friend bool operator==(const HiddenEffectResolved&, const HiddenEffectResolved&) = default;
};

/// A retry accepts `subject` for the function's next turn only: changed arguments (H3), or that an
/// event is set aside (H14).
struct AcceptedOnce {
  StepIndex step = 0;
  std::string subject{};
  std::string actor{};  // This operator has asked for the retry.
  friend bool operator==(const AcceptedOnce&, const AcceptedOnce&) = default;
};

/// The step's function gets turns again, although its job rolls back, to run its clean-up (H17).
struct CleanupBegun {
  StepIndex step = 0;
  friend bool operator==(const CleanupBegun&, const CleanupBegun&) = default;
};

/// No function of the job or of its bodies runs its clean-up any more (H17).
struct CancelForced {
  friend bool operator==(const CancelForced&, const CancelForced&) = default;
};

/// The order is part of the journal's format: append only.
using Entry =
    std::variant<Submitted, SnapshotCompleted, ArgumentsResolved, CallStarted, CallEnded, StepMoved,
                 AttentionRaised, TurnedBack, CancelNoted, DeadlinePassed, Paused, Resumed,
                 OperatorActed, Settled, WaitEnded, ChildrenSpawned, ChildrenSettled,
                 PriorityChanged, BuildBound, LetterTaken, LetterDropped, TimeoutsSet,
                 ConditionEvaluated, Admitted, Rescheduled, StepDeferred, DeferredStarted,
                 LabelResolved, AvoidanceEnded, Notice, Quarantined, HiddenEffect,
                 HiddenEffectResolved, AcceptedOnce, CleanupBegun, CancelForced>;

/// What one commit adds to a job's journal. `number` counts rows of the job from 1; numbers of
/// dropped rows are not used again (D6). Recorded time never decreases within a job.
struct JournalRow {
  std::uint64_t number = 0;
  TimePoint at{};
  std::vector<Entry> entries{};
  friend bool operator==(const JournalRow&, const JournalRow&) = default;
};

}  // namespace stepd::engine
