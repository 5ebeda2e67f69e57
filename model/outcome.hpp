#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/json/json_text.hpp"
#include "model/content_hash.hpp"
#include "model/id.hpp"
#include "model/instance_state.hpp"
#include "model/message.hpp"
#include "model/phase.hpp"
#include "model/rare.hpp"
#include "model/usage.hpp"
#include "model/wait.hpp"

namespace stepd::engine {

class OutcomeCutter;
struct DerivedJob;
struct JobDefinition;
enum class NoticeCode : std::uint8_t;

/// What a step did outside.
enum class Effect : std::uint8_t { none, possible, done };

/// How a call ended (A2). The order is part of the journal's format: append only.
enum class OutcomeKind : std::uint8_t {
  succeeded,       // in a probe: it took effect
  retry,           // may work later
  refused,         // never works, this call took no effect
  failed,          // never works, may have taken effect
  suspended,       // not finished, no failure
  effect_unknown,  // in a probe: still unknown
  timed_out,
  crashed,
  lost,         // with its host
  cancelled,    // stopped because it was asked to
  no_effect,    // probe only: it took none
  bad_answer,   // an unknown answer, or an output that cannot be recorded
  not_started,  // asked to stop before any of the step's code ran
  interrupted   // its process ended through another call's fault, or nobody knows whose
};

/// Says whether the worker may be the cause of this outcome, which uses an attempt (U20).
[[nodiscard]] constexpr bool is_charged_failure(OutcomeKind kind) {
  return kind == OutcomeKind::retry || kind == OutcomeKind::failed ||
         kind == OutcomeKind::effect_unknown || kind == OutcomeKind::timed_out ||
         kind == OutcomeKind::crashed;
}

/// Why something did not work: `code` for programs, `message` for people.
struct Error {
  std::string code{};
  std::string message{};
  text::JsonText details{};
  friend bool operator==(const Error&, const Error&) = default;
};

/// A job that a call wants started. It was validated; owned by whoever passes it on, then by the
/// job's state. A compensation starts nothing but undos of what execute started (W3). If a
/// body has a `key_root`, that takes the place of `key` in making its idempotency keys (H10).
struct Spawn {
  std::string key{};  // of the child, unique within the step
  std::shared_ptr<const JobDefinition> definition{};
  std::shared_ptr<const DerivedJob> undo{};  // in place of a definition; owned likewise
  std::string operation{};                   // See ChildLine.
  friend bool operator==(const Spawn&, const Spawn&) = default;
};

/// A step that is to run when its workflow function has ended (H11).
struct DeferredStep {
  std::string key_name{};  // It is unique within the function, and makes the idempotency key (H10).
  std::string operation{};   // See ChildLine.
  std::string definition{};  // This is the encoded body.
  friend bool operator==(const DeferredStep&, const DeferredStep&) = default;
};

/// A fact about a step that a person may have to check. notice.hpp has the codes.
struct Notice {
  NoticeCode code{};
  StepIndex step = 0;
  std::string subject{};  // It names the operation, event or option, if the code needs that.
  friend bool operator==(const Notice&, const Notice&) = default;
};

/// What the success of a method commits (I11).
struct RequestEnd {
  std::optional<StateWrite> state{};  // It is absent if the state is as it was.
  std::vector<InstanceSend> sends{};
  friend bool operator==(const RequestEnd&, const RequestEnd&) = default;
};

/// The checked job of an outbox's row.
struct OutboxJob {
  Spawn spawn{};
  ContentHash content{};  // It is empty unless the job has a key (J3).
  friend bool operator==(const OutboxJob&, const OutboxJob&) = default;
};

/// What only the host adds to an outcome, for stepd.flow, workflow functions and outboxes.
struct FlowOutcome {
  text::JsonText shared_values{};        // stored with the spawns, as a memo of the step (B5)
  std::string failed_type{};             // of the innermost step whose error this is (B2)
  std::vector<std::string> discarded{};  // These children are to roll back (G3).
  /// Each starts with the message of that name (Q16).
  std::map<std::string, OutboxJob> outbox_jobs{};
  std::vector<ReturnedEvent> returned{};
  std::string hidden_effect{};   // The job asks for attention because of this fact (H9).
  text::JsonText values{};       // These replace all values of the function; empty: no change (H7).
  bool has_last_values = false;  // The function has ended, so its turn is not repeated.
  std::vector<DeferredStep> deferred{};  // These are recorded however the turn ends.
  std::uint32_t operations = 0;  // If there are any, earlier turns have started so many operations.
  std::vector<Notice> notices{};
  bool interrupts = false;    // The function fails without having seen the error (H17).
  bool ends_cleanup = false;  // The function's clean-up is over, or it has none (H17).
  Rare<RequestEnd> request_end{};
  friend bool operator==(const FlowOutcome&, const FlowOutcome&) = default;
};

struct Outcome {
  OutcomeKind kind = OutcomeKind::succeeded;
  text::JsonText output{};                  // succeeded
  Error error{};                            // everything that is no success
  std::optional<Duration> retry_after{};    // a lower bound of the backoff
  std::optional<Wait> wait{};               // suspended
  std::vector<Spawn> spawns{};              // succeeded, suspended; else nothing is started
  std::optional<std::string> checkpoint{};  // likewise; replaces the one before
  std::vector<Publish> messages{};          // likewise; with a suspension those that have a name
  std::vector<TimeoutWish> timeouts{};      // likewise, of a saga's instance
  Usage used{};
  bool no_effect = false;   // retry: this call took no effect (B7)
  bool is_suspect = false;  // The call may have ended or blocked a worker's process (U10).
  Rare<FlowOutcome> flow{};
  text::JsonText turn{};  // A workflow function asks for this, which the host turns into spawns.
  std::string worker{};   // A worker of this name has run the call.
  /// Only an outcome with large values has this, and only on its way to the engine. Copies share
  /// it.
  std::shared_ptr<OutcomeCutter> cutter{};
  std::shared_ptr<void> memory{};  // This lease of a ByteBudget ends when those values are stored.
  friend bool operator==(const Outcome&, const Outcome&) = default;
};

}  // namespace stepd::engine
