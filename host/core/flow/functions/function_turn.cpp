#include "host/core/flow/functions/function_turn.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/functions/function_values.hpp"
#include "host/core/flow/functions/map_operation.hpp"
#include "host/core/flow/functions/patch_record.hpp"
#include "host/core/flow/functions/turn_deferrals.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"

namespace stepd::flow {
namespace {

using engine::Outcome;
using engine::OutcomeKind;

/// Returns the outcome of a turn that `work` cannot complete.
template <class Work>
std::optional<Outcome> failure_of(const Work& work) try {
  work();
  return std::nullopt;
} catch (const TurnRefused& refused) {
  return refused.outcome;
} catch (const engine::FailedAssertion& failed) {
  return outcome_of_assertion(failed);
} catch (const engine::DamagedRecord& damage) {
  return engine::outcome_of_damage(damage, engine::Phase::execute);
} catch (const engine::UnreadableRecord& error) {
  return Outcome{.kind = OutcomeKind::bad_answer,
                 .error = {.code = "unreadable_record", .message = error.what()}};
} catch (const std::exception& error) {
  return Outcome{.kind = OutcomeKind::not_started,
                 .error = {.code = "host_trouble",
                           .message = std::string("the function's records could not be read: ") +
                                      error.what()},
                 .retry_after = std::chrono::seconds(1)};
}

/// Returns the output of a failed turn. The rollback returns the events of the operations that are
/// open or unread in this state, and of those that the function's answer lists as not taken (E12).
text::JsonText untaken_in(const FunctionState& state, const TurnAnswer& answer = {}) {
  std::set<std::uint32_t> open(answer.discard.begin(), answer.discard.end());
  for (const std::uint32_t read : answer.read) open.erase(read);
  for (const auto& each : state.open) open.insert(each.first);
  open.insert(state.unread.begin(), state.unread.end());
  return output_of_failed_turn(open);
}

}  // namespace

std::optional<Outcome> FunctionTurn::begin() {
  std::optional<Outcome> ended;
  auto failure = failure_of([&] {
    if (auto saved = load_state<FunctionState>(call_)) recorded_ = *std::move(saved);
    if (recorded_.key.empty() && recorded_.started_at_ms == 0) {
      recorded_.started_at_ms = call_.now.time_since_epoch() / std::chrono::milliseconds(1);
      recorded_.key = engine::idempotency_key(call_.request, engine::Phase::execute);
      recorded_.has_inherited_values = engine::is_continuation(*call_.request.flow_job);
      keep_first_id();
      if (engine::is_request(*call_.request.flow_job)) read_instance_state();
    }
    recorded_.kept = kept_operations(*call_.request.flow_job, call_.request.step_index);
    recorded_.accepted = call_.request.accepted;
    state_ = recorded_;
    // No result comes between two portions, so the history is that of one large answer.
    const std::optional<OrderedResults> order =
        std::exchange(state_.has_more, false) ? OrderedResults{} : results_of_turn();
    if (order && order->hold) {
      ended = suspend_flow(call_, recorded_.stored(), *order->hold);
      return;
    }
    std::string results = order ? read_results(*order) : read_results();
    if (recorded_.kept != nullptr && recorded_.operations == 0) results = take_kept_history();
    if (state_.end) {
      ended = unseen_events_.returned_with(state_.open.empty() ? success(state_.end->output)
                                                               : suspend());
      if (state_.open.empty()) note_unused_events(*ended);
      if (!notices_.empty()) ended->flow.ensure().notices = std::move(notices_);
      return;
    }
    if (state_.results_bytes > results_bytes_max) {
      refuse_as_too_long("the results of the function's operations have more than 256 MiB");
    }
    json_ = turn_json(*call_.request.flow_job, recorded_, results, {});
  });
  if (failure && is_answer(failure->kind)) {
    failure->output = untaken_in(recorded_);
    failure->flow.ensure().interrupts = !recorded_.end;
  }
  return failure ? failure : ended;
}

std::string FunctionTurn::history(std::string_view operations) {
  std::string json;
  history_failure_ = failure_of([&] {
    if (!operations.empty()) {
      const auto read = read_arguments(operation_numbers(operations, recorded_.operations));
      json = R"({"arguments":[)" + read.json + "]}";
      return;
    }
    json = history_json(call_.reader, {.job = call_.parent(), .step = call_.request.step_index},
                        recorded_);
  });
  return json;
}

/// Only the host saves a function's checkpoint, starts its jobs and says what it waits for.
Outcome FunctionTurn::end(const Outcome& answer, std::uint64_t worker) {
  const engine::Usage used = answer.used;
  state_.worker = worker;
  Outcome outcome;
  const auto failure = failure_of([&] {
    answer_ = parse_answer(answer, state_.operations);
    if (is_answer(answer.kind) && recorded_.kept != nullptr) check_answer_of_rerun(answer.kind);
    if (is_answer(answer.kind)) take_notes();
    if (recorded_.cancel) take_cleanup_answer();
    take_commit(answer.kind);
    text::JsonText values = values_after(call_, answer_, state_.has_inherited_values);
    if (!values.empty()) state_.has_inherited_values = false;
    std::vector<engine::Publish> replies = replies_in(answer_, call_.limits);
    if (recorded_.cancel && is_answer(answer.kind) &&
        (answer.kind != OutcomeKind::suspended || !answer_.cleans_up)) {
      outcome = end_cleanup(answer);
    } else if (answer.kind == OutcomeKind::succeeded) {
      outcome = unseen_events_.returned_with(finish(answer));
    } else if (answer.kind == OutcomeKind::suspended) {
      outcome = unseen_events_.returned_with(go_on());
    } else {
      outcome = fail(answer);
    }
    if (is_answer(outcome.kind) && outcome.kind != OutcomeKind::suspended && !recorded_.cancel) {
      note_unused_events(outcome);
      save_last_commit(outcome);
    }
    attach_values(outcome, std::move(values));
    std::ranges::move(replies, std::back_inserter(outcome.messages));
  });
  if (failure) outcome = *failure;
  if (outcome.kind == OutcomeKind::failed || outcome.kind == OutcomeKind::refused) {
    outcome.output = untaken_in(state_, answer_);
  }
  // A function that has not discarded a late result may have acted on it.
  const bool has_answered = is_answer(outcome);
  const bool keeps_late_failure =
      has_late_failure_ && engine::is_workflow_changed(outcome.kind, outcome.error);
  if (keeps_late_failure || (has_answered && !late_.empty())) outcome = missed_timeout();
  if (has_answered && !notices_.empty()) outcome.flow.ensure().notices = std::move(notices_);
  if (has_answered && !hidden_effect_.empty()) outcome.flow.ensure().hidden_effect = hidden_effect_;
  if (has_answered && !deferred_.empty()) {
    outcome.flow.ensure().deferred = std::move(deferred_);
    outcome.flow->operations = recorded_.operations;
  }
  outcome.used = used;
  return outcome;
}

/// Handles the fields that every kind of answer may have.
void FunctionTurn::take_notes() {
  state_.has_more = answer_.has_more;
  state_.cleans_up = answer_.cleans_up;
  if (!answer_.memo.empty()) merge_memo();
  judge_losers(answer_.lost_to_timer, Winner::timer);
  judge_losers(answer_.lost, Winner::other);
  // An event that one build has read stays read, whatever the replay of another build says.
  std::set<std::uint32_t> unread;
  for (const std::uint32_t operation : answer_.unread) {
    if (state_.unread.contains(operation)) unread.insert(operation);
  }
  state_.unread = std::move(unread);
  check_patches();
  if (recorded_.patch_report && answer_.patch_report) {
    require_same_branch(call_, *recorded_.patch_report, *answer_.patch_report);
  }
  state_.patch_report = answer_.patch_report;
  if (answer_.defer.empty()) return;
  deferred_ =
      new_deferred_steps(call_, check_, answer_.defer, answer_.deferred_before, state_.keys);
  const bool begins_rerun = recorded_.kept != nullptr && recorded_.open.empty();
  if (begins_rerun && recorded_.operations != 0 && !deferred_.empty()) {
    call_.notice(engine::NoticeCode::deferred_again, operation_name(deferred_.front().operation));
  }
  for (const engine::DeferredStep& step : deferred_) {
    note_ignored_options(engine::decode_definition(step.definition), step.operation);
  }
}

void FunctionTurn::judge_losers(std::span<const std::uint32_t> operations, Winner winner) {
  for (const std::uint32_t operation : operations) {
    const auto fact = effect_of_loser(call_, operation, winner);
    if (!fact) continue;
    call_.notice(engine::NoticeCode::loser_in_doubt, *fact);
    if (winner == Winner::timer) hidden_effect_ = *fact;
  }
}

Outcome FunctionTurn::go_on() {
  const std::vector<std::string_view>& operations = answer_.start;
  if (state_.operations + operations.size() > operations_max ||
      answer_.operations > operations_max) {
    refuse_as_too_long("the function would have more than " + std::to_string(operations_max) +
                       " operations");
  }
  if (state_.has_more && operations.empty()) {
    refuse_as_bug("the answer announces more operations, but starts none");
  }
  // A wait has no effect, so its key need not survive a restore.
  std::string_view asked;
  bool replaces_open_wait = false;
  const auto complete = [&](engine::JobDefinition& body, std::string_view operation) {
    engine::StepDefinition& step = body.steps.front();
    if (engine::is_event_wait(step) && continue_wait(step, asked)) replaces_open_wait = true;
    if (body.enclosure) {
      body.enclosure->turn = mark();
      body.enclosure->is_cleanup = static_cast<bool>(state_.cancel);
    }
    note_ignored_options(work_of(body), operation);
    if (std::ranges::all_of(body.steps, engine::only_waits)) return;
    if (call_.request.flow_job->has_stable_keys) {
      body.key_root = state_.keys.add_operation(operation);
    }
  };
  for (const std::string_view operation : operations) {
    asked = operation;
    engine::Spawn spawn = start_operation(call_, check_, state_.operations, operation, complete);
    const bool is_held = std::exchange(replaces_open_wait, false) && !state_.cancel;
    auto& spawns = is_held ? state_.held.spawns : spawns_;
    const engine::JobDefinition& body = *spawns.emplace_back(std::move(spawn)).definition;
    if (const auto& work = work_of(body); !work.workflow && !work.steps.front().snapshot) {
      call_.notice(engine::NoticeCode::step_type_missing, text::in_quotes(target_of(body)));
    }
    remember_event_key(body.steps.front());
    const bool waits = std::ranges::all_of(body.steps, engine::is_wait);
    state_.open[state_.operations++] = waits ? OpenOperation::wanted_wait : OpenOperation::wanted;
  }
  if (!timers_.empty()) note_overtaken_events(answer_.discard);
  for (const std::uint32_t operation : answer_.discard) discard(operation);
  if (operations.size() > plugin::call_limits::spawns_max) {
    refuse_as_bug("the answer starts more than 1000 operations; start the rest as results arrive");
  }
  if (state_.open.empty()) {
    refuse_as_bug("the function is suspended without an open operation; await only its flow");
  }
  if (answer_.patches) state_.patches = *std::move(answer_.patches);
  state_.cache = std::move(answer_.cache);
  note_near_limit();
  return suspend();
}

/// The step succeeds when the operations that were open have been cancelled or undone (H4). The
/// answer names those whose results came in this turn, but after the function had returned.
Outcome FunctionTurn::finish(const Outcome& answer) {
  const text::JsonText output = output_of(answer);
  state_.has_more = false;
  for (const std::uint32_t operation : answer_.discard) discard(operation);
  for (const std::uint32_t operation : state_.unread) {
    const auto child = call_.reader.child(
        call_.parent(), {.step = call_.request.step_index, .key = std::to_string(operation)});
    if (child) unseen_events_.add_body(child->job);
  }
  if (state_.request) take_method_answer(output);
  if (state_.open.empty()) return success(output);
  for (const auto& open : state_.open) discard(open.first);
  note_cancelled_work();
  FunctionState::End end{.output = output, .seen = recorded_.seen};
  end.discarded.reserve(discarded_.size());
  for (const std::string& key : discarded_) end.discarded.push_back(operation_of(key));
  state_.end = std::move(end);
  Outcome outcome = suspend();
  // The output tells the engine that the step needs its plugin or worker no more.
  outcome.output = output.empty() ? text::JsonText("null") : output;
  return outcome;
}

Outcome FunctionTurn::fail(Outcome answer) {
  // The function has lacked its history or the recorded arguments, and the host knows why.
  if (!is_answer(answer.kind) && history_failure_) return *history_failure_;
  const std::optional<std::uint32_t> operation = answer_.failed;
  answer.turn = {};
  answer.checkpoint.reset();
  answer.messages.clear();
  if (!operation) return answer;
  const auto child = call_.reader.child(
      call_.parent(), {.step = call_.request.step_index, .key = std::to_string(*operation)});
  if (child) answer.flow.ensure().failed_type = failed_type_in(call_.reader, child->job);
  return answer;
}

void FunctionTurn::discard(std::uint32_t operation) {
  const std::string key = std::to_string(operation);
  std::erase(late_, key);
  state_.unread.erase(operation);
  const auto open = state_.open.find(operation);
  if (open != state_.open.end()) {
    if (std::exchange(open->second, OpenOperation::discarded) != OpenOperation::discarded) {
      discarded_.push_back(key);
    }
    return;
  }
  // The function has had the result, perhaps in this turn and after it discarded the operation.
  const auto child =
      call_.reader.child(call_.parent(), {.step = call_.request.step_index, .key = key});
  if (!child || child->discarded) return;
  discarded_.push_back(key);
  if (!child->outcome || child->outcome->word != engine::JobWord::succeeded) return;
  if (std::ranges::count(answer_.read, operation) == 0) unseen_events_.add_body(child->job);
  spawns_.push_back(undo_operation(call_, check_, operation));
  state_.open[operation] = OpenOperation::discarded;
}

Outcome FunctionTurn::suspend() {
  call_.assert_that(!state_.open.empty(), "a suspended function has an open operation");
  engine::Wait wait;
  if (state_.has_more) {
    wait.due = engine::Due{.at = call_.now, .span = engine::Duration(1)};
  } else {
    wait.children =
        engine::ChildWait{.until = engine::ChildWait::Until::another_settled, .seen = state_.seen};
  }
  // What was held at a cancel stays in the history, and never starts.
  if (!state_.cancel) spawns_ = hold_or_release(call_, state_, std::move(spawns_));
  Outcome outcome = suspend_flow(call_, state_.stored(), std::move(wait), std::move(spawns_));
  if (!discarded_.empty()) outcome.flow.ensure().discarded = std::move(discarded_);
  return outcome;
}

}  // namespace stepd::flow
