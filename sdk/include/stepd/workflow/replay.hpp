#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <stepd/json_writer.hpp>
#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/answers.hpp>
#include <stepd/workflow/cancellation.hpp>
#include <stepd/workflow/changed_arguments.hpp>
#include <stepd/workflow/memo.hpp>
#include <stepd/workflow/new_operations.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::detail {

/// Runs a workflow function from its start. Whenever the function waits, it takes the results one
/// at a time: first those of the history, which the function must fit, and then the new ones. When
/// none is left, or at a fault, the turn stops and Suspended is thrown. Nothing changes after that,
/// so a function that swallows the exception cannot alter its answer. A cancel takes its place
/// among the results, and is raised by the wait that comes to it. A kept function is parked in
/// place of being stopped. `advance` then leaves this class as a replay up to the next turn would.
///
/// Recorded operations are identified by the host's numbers, and new ones are numbered after them.
/// Only the function's thread may call this class.
class Replay final {
 public:
  static constexpr std::size_t operations_max = 10'000;
  /// Further operations are queued until a result arrives.
  static constexpr std::size_t open_max = 1000;

  /// `bad_events` are the error replies to the events that this turn sets aside, by id.
  explicit Replay(Turn turn, JsonFields bad_events = {});
  Replay(const Replay&) = delete;
  Replay& operator=(const Replay&) = delete;

  /// `park` answers the turn, and returns true after `advance`, or false to end the function.
  void park_with(std::function<bool()> park);
  [[nodiscard]] std::size_t operation_count() const { return operations_.size(); }
  /// Returns whether a parked function can take this turn. After a portion or a dropped operation,
  /// its numbers are not the host's.
  [[nodiscard]] bool is_followed_by(const Turn& next) const;
  /// Makes the last turn history, since the host has recorded its answer.
  void advance(Turn next);

  /// Starts or queues an operation, or finds it in the history. `request` returns its JSON object,
  /// and is called only for a new one.
  template <class Request>
  [[nodiscard]] std::size_t start(const std::string& name, OperationKind kind,
                                  const Request& request) {
    const auto known = number_of(name);
    if (known && operations_[*known].is_started) {
      fail("bad_operation", "two operations have the id \"" + name + "\"; give each its own id");
    }
    const std::size_t number = known.value_or(operations_.size());
    if (known) {
      ++recorded_started_;
      ++open_;
    } else {
      new_.queue(number, request());
      numbers_.emplace(name, number);
      operations_.push_back({.name = name});
      start_queued();
    }
    operations_[number].is_started = true;
    operations_[number].kind = kind;
    operations_[number].cleans_up = kind == OperationKind::work && cancellation_.is_in_scope();
    // The host parks the step when the answer counts an operation beyond the bound.
    if (!known && operations_.size() - dropped_ > operations_max) suspend();
    return number;
  }

  /// Throws unless the function may start an operation here. `name` is its id or its type.
  void require_start(OperationKind kind, std::string_view name);
  [[nodiscard]] Cancellation& cancellation() { return cancellation_; }

  /// Returns the recorded digest, or null for a new operation.
  [[nodiscard]] const std::string* digest_of(std::size_t number) const;
  /// Returns the first recorded operation that the function has not reached, or null.
  [[nodiscard]] const RecordedOperation* next_recorded();
  /// Returns the recorded arguments of an operation whose digest differs. Returns null if they are
  /// known to fit, or if the host has to be asked for them before the function gets a new result.
  [[nodiscard]] const JsonText* arguments_to_compare(std::size_t number);
  [[noreturn]] void refuse_arguments(std::size_t number);
  [[nodiscard]] ChangedArguments& changes() { return changes_; }
  /// Returns the answer for changed arguments or replies. Other operations are the graver change,
  /// but a replay that still lacks records must not let the host take these for fitting.
  [[nodiscard]] std::optional<Retry> refusal_of_changes() const;
  /// Returns the operations whose recorded arguments the host has to supply.
  [[nodiscard]] const std::vector<std::size_t>& unchecked() const { return unchecked_; }
  [[nodiscard]] Retry other_arguments(std::size_t number) const;

  /// Waits until the operation has a result, and returns its number.
  [[nodiscard]] std::size_t wait_for_one(std::size_t number);

  /// Returns the number under which the function can wait for the operation. A lost wait that was
  /// discarded starts again.
  [[nodiscard]] std::size_t renewed(std::size_t number);
  [[nodiscard]] std::size_t latest(std::size_t number) const;

  [[nodiscard]] EventWait& event_wait(std::size_t number);
  /// Describes a wait that has just started, and returns the number under which to await it. That
  /// is another if an earlier turn has replaced it by a wait with more keys.
  [[nodiscard]] std::size_t describe_wait(std::size_t number, EventWait wait);
  /// Returns the wait that replaces this settled one, or else `number`. An event that does not fit
  /// its type is a bug, until an operator's retry sets it aside.
  [[nodiscard]] std::size_t replacement_of(std::size_t number);

  /// Returns the events of a succeeded multi-wait, without those that were set aside.
  [[nodiscard]] std::vector<MultiWaitEvent> events_of(std::size_t number) const;
  /// Returns the multi-wait that has given this event, if a replay could do without the event.
  [[nodiscard]] std::optional<std::size_t> wait_that_can_spare(const std::string& id) const;
  /// Returns the answer for a mistyped event of this wait, unless an operator's retry sets it
  /// aside.
  [[nodiscard]] std::optional<Retry> refusal_of_event(std::size_t number,
                                                      const std::string& misfit) const;
  [[nodiscard]] static JsonText bad_event_reply(const std::string& misfit);
  [[nodiscard]] const JsonFields& bad_events() const { return bad_events_; }

  /// Lets an instance's own function `commit` when it waits again for a key that it has answered.
  /// One without parameters does so only once it has read should_continue.
  void commit_answers_with(std::function<void()> commit, bool has_parameters);
  [[nodiscard]] bool may_commit() const { return commit_ != nullptr; }
  [[nodiscard]] Answers& answers() { return answers_; }

  /// Tells the host that a new multi-wait competes in `first`.
  void enter_race(std::size_t number);

  void note_read(std::size_t number);
  /// Returns whether the operation has taken an event that the function has not read or discarded.
  [[nodiscard]] bool is_unread(std::size_t number) const;

  /// Waits until one of the operations has succeeded, or if `success` is false, failed. Returns the
  /// first such operation in settling order. If there is none, returns the last one that settled.
  [[nodiscard]] std::size_t wait(const std::vector<std::size_t>& numbers, bool success);

  /// Waits until one of the operations has a result, and returns the first in settling order. They
  /// do not count as awaited, so the waits among them are lost afterwards.
  [[nodiscard]] std::size_t wait_for_next(const std::vector<std::size_t>& numbers);

  /// Call it when the function has ended without an error. It waits for the steps that the code
  /// has never awaited or cancelled, and after a cancel for the whole clean-up. Returns a failed
  /// one of the former, if there is one.
  [[nodiscard]] std::optional<std::size_t> wait_for_forgotten();

  /// Cancels or undoes the operations other than the winner, and waits until they are over.
  void discard_losers(std::vector<std::size_t> numbers, std::size_t winner);

  /// Discards an operation whose result the function has not had. It never throws Suspended, so a
  /// destructor may call it.
  bool cancel(std::size_t number);

  [[nodiscard]] bool patched(const std::string& name);

  /// Takes the hash of a deferred step, or of an operation with an id and its arguments. With their
  /// sum, the host tells a reverted patch from a dropped one.
  void add_to_checksum(std::uint64_t hash);

  /// Counts a random draw, and returns how many came before it.
  [[nodiscard]] std::uint64_t draw();
  /// In a rerun, returns the job that first ran the function's present code, if that is another.
  [[nodiscard]] const TurnOrigin* origin() const;
  [[nodiscard]] std::size_t results_taken() const { return taken_; }
  [[nodiscard]] bool should_continue();
  /// Leaves the function as if it had returned these arguments of its successor.
  [[noreturn]] void continue_as_new(std::string arguments);
  [[nodiscard]] const std::optional<std::string>& successor() const { return successor_; }
  [[nodiscard]] Memo& memo() { return memo_; }
  [[nodiscard]] const std::string& instance() const { return turn_.instance; }
  [[nodiscard]] const JsonText& state() const { return turn_.state; }

  /// Stops the turn because the function does not fit its history.
  [[noreturn]] void changed(const std::string& difference);
  /// Stops the turn because of a bug in the function. The host retries it and rolls nothing back.
  [[noreturn]] void fail(std::string code, std::string message);
  /// Like fail, but for code that must not throw.
  void stop(Retry fault);
  [[nodiscard]] bool has_stopped() const { return is_suspended_ || fault_; }
  /// True while Suspended ends the function for good. Only its clean-ups still run.
  [[nodiscard]] bool is_leaving() const { return successor_ || cancellation_.is_ignored(); }
  [[nodiscard]] bool is_running() const;
  void require_running() const;
  /// Throws Retry if the function has ended earlier than its history allows. `how` is "returns",
  /// for example.
  void require_end_of_history(const std::string& how) const;

  /// The operation must have settled.
  [[nodiscard]] const TurnResult& result_of(std::size_t number) const;
  /// Returns whether the succeeded operation is a timer, or a wait that has had no event.
  [[nodiscard]] bool has_timed_out(std::size_t number) const;
  [[nodiscard]] bool is_pending(std::size_t number) const;
  [[nodiscard]] const std::string& name_of(std::size_t number) const;
  [[nodiscard]] std::optional<std::size_t> number_of(const std::string& name) const;
  /// Returns the operations that the host has not been given yet.
  [[nodiscard]] std::vector<std::string> new_names() const;
  [[nodiscard]] std::int64_t now_ms() const { return now_ms_; }
  /// True while the function runs code that no recorded turn has run.
  [[nodiscard]] bool is_live() const { return !is_in_history_ && is_running(); }
  [[nodiscard]] bool is_suspended() const { return is_suspended_; }
  /// True if the turn has stopped in a destructor, while an exception was on its way.
  [[nodiscard]] bool waits_in_unwinding() const { return waits_in_unwinding_; }
  /// Call it if that exception is a bug. The turn then records nothing, so the fix will fit.
  void drop_suspension() { is_suspended_ = false; }
  [[nodiscard]] const std::optional<Retry>& fault() const { return fault_; }
  /// Returns the answer of a suspended turn, without its closing brace. If the new operations are
  /// large it has the first portion, and the host asks for the next.
  [[nodiscard]] std::string suspended_answer() const;
  /// Returns the answer of a function that has returned, without its closing brace.
  [[nodiscard]] std::string last_answer() const;
  /// Adds what belongs into the answer whether the function waits, returns or fails.
  void append_to(std::string& answer) const;
  /// Returns the operations that are not over, as far as the function has taken their results.
  [[nodiscard]] std::vector<std::size_t> open_numbers() const;

 private:
  static constexpr std::size_t portion_bytes_max = 8U << 20U;
  static constexpr const char* in_race_field = R"("in_race":true,)";

  /// A replay counts a recorded operation as open from the start, even if it was queued at first.
  /// The queue keeps its order, so the same operations are left in it at the end of the history.
  void start_queued();
  /// The host never learns of an operation that is still queued.
  void discard(std::size_t number);
  /// Call it before the function blocks on these operations.
  void prepare_wait(std::span<const std::size_t> awaited);
  /// A lost wait would take the event of a wait that the function is about to block on. Only
  /// Flow::next leaves lost waits, so no history is older than this rule.
  void discard_lost_waits(std::span<const std::size_t> awaited);
  /// Starts a copy of a wait. `field` is empty, or ends in a comma.
  [[nodiscard]] std::size_t wait_again(std::size_t number, const std::string& name,
                                       const std::string& field);
  /// The host gives a wait with this field the rest of the other's timeout.
  [[nodiscard]] static std::string replaces(std::size_t number);
  [[nodiscard]] static std::string wider_name(std::size_t number);
  /// Replaces a wait that has no result by one with all of today's keys.
  std::size_t widen(std::size_t number);
  void widen_open_waits();

  struct State {
    std::string name{};
    bool is_started = false;  // The function has reached it in this turn.
    OperationKind kind = OperationKind::work;
    bool is_awaited = false;
    bool is_read = false;
    std::size_t read_after = 0;  // The function had had so many results when it first read this.
    bool is_discarded = false;
    bool is_lost = false;                // The SDK has discarded this wait for another one.
    bool cleans_up = false;              // It is a step of Flow::cleanup or of a destructor.
    bool precedes_cancel = false;        // The host has stopped it, unless it has a result.
    bool is_over = false;                // It has had a result other than a success.
    const TurnResult* result = nullptr;  // This is its first result, which this class owns.
    std::size_t position = 0;            // This is the place of that result in `settled_`.
  };

  [[nodiscard]] const RecordedOperation& recorded(std::size_t number) const;
  [[nodiscard]] std::size_t recorded_count() const { return turn_.history.operations.size(); }

  /// The host needs an empty list of unread events only then, so other functions save its cost.
  [[nodiscard]] bool may_have_events() const;
  /// Returns false for an event that fits. Stops the turn at one that no retry has set aside.
  [[nodiscard]] bool is_set_aside(std::size_t number);
  void note_awaited(std::size_t number);
  void require_undiscarded(std::size_t number);
  /// An operation that the cancel has stopped never gets a result.
  void require_unstopped(std::span<const std::size_t> numbers);
  /// An added or removed draw shifts all later random values.
  void require_recorded_draws();
  [[noreturn]] void suspend();
  /// Returns once the function is in its next turn.
  void await_turn();
  void take_result();
  /// The host has stopped the open operations, and never learns of the new ones.
  [[noreturn]] void take_cancel(const TurnCancel& cancel);
  /// The function must have started and discarded what the first `count` records say.
  void require_recorded_operations(std::size_t count);
  void leave_history();
  [[nodiscard]] std::string waits() const;
  [[nodiscard]] std::string next_in_history() const;
  [[nodiscard]] static Retry change(const std::string& difference);

  Turn turn_;
  std::vector<std::vector<TurnResult>> earlier_results_;  // The earlier turns of this run had them.
  std::function<bool()> park_;
  Memo memo_;
  Answers answers_;
  JsonFields bad_events_;
  std::set<std::string> set_aside_;  // These events are not given to the function.
  std::function<void()> commit_;
  bool keeps_state_ = false;
  ChangedArguments changes_;
  std::vector<State> operations_;
  std::map<std::string, std::size_t> numbers_;
  std::map<std::size_t, EventWait> event_waits_;
  std::map<std::string, std::set<std::size_t>> raced_waits_;  // Flow::next has had these, by key.
  std::map<std::size_t, std::size_t> renewals_;      // A lost wait has started again as another.
  std::map<std::size_t, std::size_t> replacements_;  // A wait's events were all set aside.
  Cancellation cancellation_;
  std::map<std::string, bool> patches_;
  std::vector<std::string> missed_patches_;
  std::uint32_t checksum_ = 0;
  std::uint32_t checksum_before_ = 0;
  std::vector<std::size_t> settled_;
  std::vector<std::size_t> settled_waits_;  // These include all waits with an unread event.
  std::size_t recorded_started_ = 0;
  std::size_t reached_ = 0;  // The function has started all operations before this one.
  std::size_t open_ = 0;     // These have started, and have had no result.
  std::size_t dropped_ = 0;  // The cancel has dropped so many new operations.
  std::size_t taken_ = 0;
  std::size_t results_before_;  // So many results precede those of this turn.
  std::int64_t now_ms_;
  std::uint64_t draws_ = 0;
  Draws drawn_;  // This leaves out the draws after the turn has stopped.
  NewOperations new_;
  std::vector<std::size_t> discards_;
  std::vector<std::size_t> unchecked_;
  std::vector<std::size_t> lost_;
  std::vector<std::size_t> lost_to_timer_;
  bool is_in_history_;
  bool is_suspended_ = false;
  bool waits_in_unwinding_ = false;
  const int uncaught_at_start_ = std::uncaught_exceptions();
  std::optional<Retry> fault_;
  std::optional<std::string> successor_;
};

}  // namespace stepd::detail

#if STEPD_DEFINITIONS
#include <stepd/workflow/replay_definitions.hpp>
#endif
