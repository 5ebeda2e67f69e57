#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/operation.hpp"
#include "host/core/flow/functions/recorded_arguments.hpp"
#include "host/core/flow/functions/timeouts.hpp"
#include "host/core/flow/functions/turn_answer.hpp"
#include "host/core/flow/result_order.hpp"
#include "host/core/flow/unseen_events.hpp"

namespace stepd::flow {

/// What the host does around one call of a workflow function (H1 to H5). Like stepd.flow, it only
/// reads: operations and checkpoint are committed with the outcome, so a lost turn is repeated.
/// One thread at a time may call it. All that it borrows must outlive it, and nothing throws.
class FunctionTurn {
 public:
  FunctionTurn(FlowCall call, CheckJob check) : call_(std::move(call)), check_(std::move(check)) {
    call_.notices = &notices_;
  }
  FunctionTurn(const FunctionTurn&) = delete;
  FunctionTurn& operator=(const FunctionTurn&) = delete;

  /// Reads the results that have arrived. Returns an outcome if the function is not to be called.
  [[nodiscard]] std::optional<engine::Outcome> begin();
  /// Returns what the function is given, without the history.
  [[nodiscard]] const text::JsonText& json() const { return json_; }
  /// Returns the history, or nothing if it cannot be read now.
  /// If `operations` is a JSON list of numbers, it returns their recorded arguments instead.
  [[nodiscard]] std::string history(std::string_view operations = {});
  /// Returns the `worker` of the last recorded turn, which may have the function in its cache.
  [[nodiscard]] std::uint64_t last_worker() const { return recorded_.worker; }
  /// Turns what the function has answered into the outcome to record.
  [[nodiscard]] engine::Outcome end(const engine::Outcome& answer, std::uint64_t worker = 0);

 private:
  // These are defined in turn_results.cpp.
  [[nodiscard]] std::string read_results();
  /// Absent: the results go by their numbers, because no wait competes with another operation.
  [[nodiscard]] std::optional<OrderedResults> order_of_results() const;
  /// Does the same, but gives at most one result if the function has thrown with an unseen event.
  [[nodiscard]] std::optional<OrderedResults> results_of_turn();
  [[nodiscard]] std::string read_results(const OrderedResults& order);
  void take(const storage::ChildLine& child, std::string& results);

  // These are defined in turn_deploys.cpp.
  void check_patches();
  void merge_memo();
  /// The operation may replace a wait whose event was set aside, or that lacks keys (I20, I23).
  /// Returns whether that wait is still open.
  [[nodiscard]] bool continue_wait(engine::StepDefinition& wait, std::string_view operation);
  [[nodiscard]] RecordedArguments read_arguments(std::span<const std::uint32_t> operations) const;

  // These are defined in turn_reruns.cpp.
  [[nodiscard]] engine::TurnMark mark() const;
  /// Begins the first turn of a rerun from an operation, and returns its results.
  [[nodiscard]] std::string take_kept_history();
  /// Lets the function of a resumed job read the first job's id as its own from here on (J17).
  void keep_first_id();
  void check_answer_of_rerun(engine::OutcomeKind kind) const;

  // These are defined in turn_commits.cpp.
  void take_commit(engine::OutcomeKind kind);
  /// The step ends with this outcome, which has no checkpoint yet.
  void save_last_commit(engine::Outcome& outcome) const;
  /// Returns the output of a function that has returned or continued as new.
  [[nodiscard]] text::JsonText output_of(const engine::Outcome& answer) const;

  // These are defined in turn_requests.cpp.
  void read_instance_state();
  /// The method has returned this reply.
  void take_method_answer(const text::JsonText& reply);
  /// Returns the step's success, with what a method commits.
  [[nodiscard]] engine::Outcome success(text::JsonText output) const;

  // These are defined in turn_notices.cpp.
  void note_near_limit();
  void note_ignored_options(const engine::JobDefinition& body, std::string_view operation,
                            std::string_view prefix = {});
  /// The answer discards these operations.
  void note_overtaken_events(std::span<const std::uint32_t> losers);
  void remember_event_key(const engine::StepDefinition& step);
  /// The function has returned, and its open operations have been discarded.
  void note_cancelled_work();
  /// The step ends with this outcome.
  void note_unused_events(const engine::Outcome& outcome);

  // These are defined in cancellation.cpp.
  /// Drops what the function may no longer do after its cancel, and flags what it has skipped.
  void take_cleanup_answer();
  [[nodiscard]] engine::Outcome end_cleanup(const engine::Outcome& answer) const;

  void take_notes();
  void judge_losers(std::span<const std::uint32_t> operations, Winner winner);
  [[nodiscard]] engine::Outcome go_on();
  [[nodiscard]] engine::Outcome finish(const engine::Outcome& answer);
  [[nodiscard]] engine::Outcome fail(engine::Outcome answer);
  void discard(std::uint32_t operation);
  [[nodiscard]] engine::Outcome suspend();

  static constexpr std::uint64_t results_bytes_max = std::uint64_t{256} << 20U;
  /// A turn takes no further result once it has so much, unless their order is in question.
  static constexpr std::uint64_t turn_results_bytes_max = std::uint64_t{16} << 20U;

  FlowCall call_;
  const CheckJob check_;
  FunctionState recorded_;
  engine::Rare<engine::StateWrite> state_now_;  // This turn has read the instance's state.
  text::JsonText json_;
  std::optional<engine::Outcome> history_failure_;
  std::vector<std::string> late_;  // These successes came after the job's timeout (E14).
  bool has_late_failure_ = false;
  TurnAnswer answer_;  // It is valid only during `end`.
  /// These waits have ended without an event, and this turn hands over their results in this order.
  std::vector<std::pair<std::uint32_t, engine::JobId>> timers_;

  // The outcome of this turn records these.
  FunctionState state_;
  std::vector<engine::Spawn> spawns_;
  std::vector<std::string> discarded_;
  std::string hidden_effect_;
  std::vector<engine::Notice> notices_;
  std::vector<engine::DeferredStep> deferred_;
  UnseenEvents unseen_events_{call_.reader};
};

}  // namespace stepd::flow
