#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "model/catalogue.hpp"
#include "model/id.hpp"
#include "model/message.hpp"
#include "model/outcome.hpp"
#include "model/rare.hpp"

/// The life of one step, in one phase ("States" in RULES.md):
///
///   pending ─▶ ready ─▶ running ─▶ succeeded            compensate: … ─▶ compensated
///                ▲         ├─▶ stopping ─▶ …                         └▶ parked ─▶ left
///                ├─ retrying ◀┤
///                ├─ suspended ◀┤        skipped · abandoned · never: ends of execute without
///                └─ parked ◀───┘        success; a turn back or an operator may bring them about
namespace stepd::engine {

/// Why a call is being stopped; it decides what follows once the call is over.
enum class StopCause : std::uint8_t {
  timed_out,
  silent,
  abandon,
  cancel,
  turned_back,
  shutdown,
  submitted  // what a check-back asks is known (P9)
};

enum class ParkReason : std::uint8_t {
  bad_answer,          // an answer that means nothing here, or an output that cannot be recorded
  crashes,             // too many crashes in a row on one build (A7)
  effect_in_doubt,     // possible effect, and nothing that could tell (A9)
  past_pivot,          // cannot go on and must not turn back (C4)
  compensation_ended,  // its compensation was given up (C5)
  not_stored,          // the store refused its record (D1)
  losses,              // its host ended too often while it ran (A4)
  time_out_failed,     // a saga has given up what it does when a time-out comes (M14)
  chain_limit,         // it failed on a message that ends the longest chain allowed (M18)
  state_unreadable,    // a saga cannot read its saved state (M12)
  record_damaged,      // a stored record that it needs fails its checksum (D10)
  workflow_changed,    // no build of its workflow function fits its history (H3)
  bad_input            // its arguments fail the validation of every pool (U4)
};

/// Why a step was given up.
enum class AbandonReason : std::uint8_t {
  refused,
  failed,
  attempts_used_up,
  bad_arguments,
  cancel,
  operator_verb,
  turned_back
};

enum class SettledState : std::uint8_t { succeeded, compensated, failed, cancelled, discarded };

/// Why the job turned back; the first one is the job's reason (C6).
struct Cause {
  enum class Kind : std::uint8_t {
    step_abandoned,
    cancel,
    deadline,
    undo,
    transaction  // it was not committed (P5)
  };
  Kind kind = Kind::step_abandoned;
  StepIndex step = 0;  // step_abandoned
  Error error{};       // the step's, or the operator's words
  friend bool operator==(const Cause&, const Cause&) = default;
};

struct Pending {
  friend bool operator==(const Pending&, const Pending&) = default;
};
/// May start as soon as there is a slot and a plugin for it.
struct Ready {
  friend bool operator==(const Ready&, const Ready&) = default;
};
struct Running {
  std::uint64_t call = 0;
  friend bool operator==(const Running&, const Running&) = default;
};
/// Asked to stop, not over yet (A8).
struct Stopping {
  std::uint64_t call = 0;
  StopCause cause = StopCause::timed_out;
  bool is_withheld = false;  // The call is not told, so that its request gets its answer (C8).
  friend bool operator==(const Stopping&, const Stopping&) = default;
};
struct Retrying {
  Due due{};
  friend bool operator==(const Retrying&, const Retrying&) = default;
};
struct Suspended {
  Wait wait{};
  friend bool operator==(const Suspended&, const Suspended&) = default;
};
struct Parked {
  ParkReason reason = ParkReason::bad_answer;
  Error error{};
  friend bool operator==(const Parked&, const Parked&) = default;
};
struct Succeeded {
  friend bool operator==(const Succeeded&, const Succeeded&) = default;
};
struct Skipped {
  friend bool operator==(const Skipped&, const Skipped&) = default;
};
struct Abandoned {
  AbandonReason reason = AbandonReason::refused;
  Error error{};
  friend bool operator==(const Abandoned&, const Abandoned&) = default;
};
/// Will not start any more: the job turned back first.
struct Never {
  friend bool operator==(const Never&, const Never&) = default;
};
struct Compensated {
  friend bool operator==(const Compensated&, const Compensated&) = default;
};
/// Its effect stays: an operator skipped the compensation.
struct Left {
  friend bool operator==(const Left&, const Left&) = default;
};

/// The order is part of the journal's format: append only.
using StepCondition = std::variant<Pending, Ready, Running, Stopping, Retrying, Suspended, Parked,
                                   Succeeded, Skipped, Abandoned, Never, Compensated, Left>;

/// The jobs a step has started, as far as its own journal knows.
struct ChildrenState {
  std::uint64_t spawned_in_row = 0;  // the last row that started some; 0: it has none
  bool open = false;                 // not all of them are known to have settled
  bool news = false;                 // how many have settled was told since the present call began
  std::uint32_t settled = 0;
  std::uint32_t unsuccessful = 0;
  Rare<Due> requests_due{};  // Their unanswered requests count as over then (C8).
  friend bool operator==(const ChildrenState&, const ChildrenState&) = default;
};

/// The result of a step's conditions (F2).
struct Choice {
  std::optional<std::uint32_t> branch{};  // the first that applies, from 0; absent: it is skipped
  text::JsonText values{};                // what the conditions read: {"args.total": 120}
  friend bool operator==(const Choice&, const Choice&) = default;
};

/// A request of the step has ended without an answer, and its service may still work on it (C8).
struct Unanswered {
  Due due{};                // The last such request counts as over then.
  bool of_execute = false;  // At least one such request was sent in the phase `execute`.
  bool is_waited_out = false;
  friend bool operator==(const Unanswered&, const Unanswered&) = default;
};

/// After its body's timeout, a function gets a turn only for a result that came in time (E14).
enum class Overtime : std::uint8_t {
  none,
  check,  // The next call is the host's, and looks for such a result.
  turn    // The host has found one.
};

/// A function that a rollback has stopped stays in its phase `execute` for its clean-up (H17).
enum class CleanupStage : std::uint8_t {
  none,
  check,  // Once its operations have stopped, the host finds out whether its SDK can clean up.
  turns   // The function has been cancelled, and gets turns.
};

/// Counted durably per step and phase (A4).
struct PhaseCounts {
  std::uint32_t calls = 0;
  std::uint32_t attempts = 0;
  friend bool operator==(const PhaseCounts&, const PhaseCounts&) = default;
};

/// What is recorded with a call on a worker. All is zero for other calls, and for those of 1.0,
/// except that a request which may outlast its host's lease has its extension in `lease` (N4).
struct WorkerCall {
  Duration lease{};                 // A later host waits at least so long for the call (U6).
  std::uint32_t session_token = 0;  // It stands for the sessions that may get it (U12, U24).
  bool is_suspect = false;          // The step may end or block its process (U10).
  friend bool operator==(const WorkerCall&, const WorkerCall&) = default;
};

/// The workers that a retry still avoids. Each AvoidanceEnded moves it on by one (U20).
enum class Avoidance : std::uint8_t { none, resting, failed };

/// The workers that have run a step's calls (U20).
struct WorkerHistory {
  std::string last{};                  // This one has ended the last call that began.
  std::vector<WorkerKey> failed_on{};  // These have the latest failures of execute, in order.
  Avoidance avoids = Avoidance::none;
  friend bool operator==(const WorkerHistory&, const WorkerHistory&) = default;
};

/// These bound one call, and its silence. Zero means that there is no bound.
struct CallTimeouts {
  Duration timeout{};
  Duration heartbeat{};
  friend bool operator==(const CallTimeouts&, const CallTimeouts&) = default;
};

/// One step as the fold over the journal leaves it.
struct StepState {
  Phase phase = Phase::execute;
  Effect effect = Effect::none;
  StepCondition condition{};
  std::uint32_t calls = 0;               // of this phase
  std::uint32_t attempts = 0;            // charged in this phase since its count last began
  std::array<PhaseCounts, 3> earlier{};  // by phase: the counts when it was last left
  bool in_doubt = false;                 // how its last call ended is not known
  bool resuming = false;  // its present or next call goes on where an earlier one suspended
  bool attention = false;
  bool is_silent = false;     // Only the silence of its running call asks for attention (A5).
  bool lacks_secret = false;  // its last call did not begin for want of one (X34)
  bool was_hung_up = false;   // An orderly stop has left its last request unanswered (A12).
  bool had_only_502 = false;  // Each request that counts as running has got a 502 (C8).
  std::uint32_t crashes_in_row = 0;
  std::uint32_t lost_in_row = 0;
  TimePoint ready_since{};    // when it last became ready; what was due then may have come later
  ModuleHash module{};        // of its last call
  std::uint32_t version = 0;  // of the step type in that build
  ModuleHash bound_to{};      // where probe and compensate go; none: where the job's pin says
  std::uint64_t last_call = 0;
  text::JsonText args{};    // once resolved; empty: the definition's
  text::JsonText output{};  // of execute, when known
  Error last_error{};
  ChildrenState children{};
  std::optional<Choice> choice{};        // once its conditions have been evaluated
  std::vector<EndedWait> ended_waits{};  // those with a key, in the order in which they ended
  // Of an instance of a saga.
  std::optional<Letter> letter{};          // the one in its hand
  std::vector<Timeout> timeouts{};         // by name
  bool has_begun = false;                  // its first letter is handled, and it has another
  std::optional<TimePoint> unfit_since{};  // Since then, no pool could run its calls (U4).
  std::vector<ModuleHash> changed_in{};    // These builds do not fit its history or input (H3, U4).
  bool has_returned = false;               // Its function has returned, and the host ends it (H4).
  Duration request_timeout{};              // It was recorded with the last call (C8).
  std::optional<Unanswered> unanswered{};
  /// It returns to this after waiting out its request (C8) or returning its racers' events (E12).
  Rare<Abandoned> abandoned{};
  bool is_output_left_out = false;  // Its output, or a part of it, was too large to keep (F4).
  bool has_unseen_event = false;    // No code has had the event of its last wait (E12).
  Overtime overtime = Overtime::none;
  CleanupStage cleanup = CleanupStage::none;
  TimePoint wait_ended_at{};  // A bundled wait was due or woken then (E13).
  WorkerCall worker{};
  Rare<std::vector<ModuleHash>> yielded_by{};  // These builds have missed a patch (H3).
  Rare<WorkerHistory> ran_on{};
  text::JsonText runs_on{};  // LabelResolved explains this and the next.
  std::uint32_t label_turn = 0;
  Rare<CallTimeouts> raised{};  // See CallStarted.
  Rare<std::string>
      accepted_once{};  // A retry has accepted this for the function's next turn (H3).
  friend bool operator==(const StepState&, const StepState&) = default;
};

}  // namespace stepd::engine
