#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/flow_iteration.hpp"
#include "host/core/flow/flow_residue.hpp"
#include "host/core/flow/flow_step.hpp"
#include "host/core/flow/item_list.hpp"
#include "host/core/flow/spawn_size.hpp"
#include "host/core/flow/states.hpp"
#include "model/left_out.hpp"

namespace stepd::flow {
namespace {

using engine::Error;
using engine::Outcome;
using engine::OutcomeKind;

/// The step succeeds, because nothing refers to its output, and says that it has none (F4).
Outcome without_output() { return {.error = engine::output_left_out()}; }

/// Returns whether the winner of a race has ended with a loop whose output was left out.
bool is_winner_left_out(const FlowCall& call, std::string_view output) {
  if (text::child(output, "output") != "null") return false;
  const std::string winner = text::unquoted(text::child(output, "winner"));
  const auto has_flow = [](const engine::StepDefinition& step) {
    return static_cast<bool>(step.flow);
  };
  const engine::Branch& race = call.branch();
  for (std::uint32_t index = 0; index < race.racers.size(); ++index) {
    const engine::JobDefinition& racer = *race.racers[index].job;
    if (racer.name != winner || std::ranges::none_of(racer.steps, has_flow)) continue;
    const auto child = call.reader.child(
        call.parent(), {.step = call.request.step_index, .key = body_key(race, index)});
    return child && child->outcome && child->outcome->error.code == engine::output_left_out_code;
  }
  return false;
}

Outcome stopped() { return {.kind = OutcomeKind::cancelled}; }

/// `refused` says that the step as a whole has no effect, so that nothing is compensated.
Outcome failure(Error error, bool has_no_effect) {
  return {.kind = has_no_effect ? OutcomeKind::refused : OutcomeKind::failed,
          .error = std::move(error)};
}

/// `is_only_one`: no other iteration has run.
Outcome failure(const FlowCall& call, Iteration::Failed failed, bool is_only_one) {
  Outcome outcome = failure(std::move(failed.error), failed.is_clean && is_only_one);
  if (failed.job) outcome.flow.ensure().failed_type = failed_type_in(call.reader, *failed.job);
  return outcome;
}

Error in_iteration(Error error, std::uint32_t index) {
  error.message.insert(0,
                       "iteration " + std::to_string(index) + (error.message.empty() ? "" : ": "));
  return error;
}

/// A body that runs once, or again and again until a condition holds (F5).
class Repetition {
 public:
  explicit Repetition(const FlowCall& call)
      : call_(call),
        until_(call.branch().until),
        iterations_(call, state_.context),
        is_new_(!call.request.has_children) {}

  Outcome outcome() && { return iterations_.completed(decide()); }

 private:
  Outcome decide() {
    if (auto saved = load_state<RepetitionState>(call_)) {
      state_ = *std::move(saved);
    } else if (const engine::ContinuedStep* continued = iterations_.continued()) {
      state_.index = continued->first_index;
      state_.previous = continued->previous;
    } else if (until_ && !until_->initial.empty()) {
      auto initial = resolve_template(until_->initial.view(), iterations_.document(),
                                      call_.limits.args_bytes_max);
      if (auto* error = std::get_if<Error>(&initial)) return failure(std::move(*error), true);
      state_.previous = std::get<text::JsonText>(std::move(initial));
    }
    while (!call_.stop.stop_requested()) {
      if (auto outcome = advance()) return *std::move(outcome);
    }
    return stopped();
  }

  /// Absent: the next iteration follows at once.
  std::optional<Outcome> advance() {
    const Iteration iteration{state_.index,
                              state_.previous.empty() ? "null" : state_.previous.view(), is_new_};
    Iteration::State state = iterations_.state_of(iteration);
    if (auto* failed = std::get_if<Iteration::Failed>(&state)) {
      if (failed->has_succeeded && call_.step().pivot && !until_) {  // it must not be undone (F8)
        failed->error.message += "; the pivot has succeeded, so resolve the step with an output";
        return Outcome{.kind = OutcomeKind::bad_answer, .error = std::move(failed->error)};
      }
      if (until_) failed->error = in_iteration(std::move(failed->error), iteration.index);
      const bool is_only_one = iteration.index == 0 || !call_.request.has_children;
      return failure(call_, std::move(*failed), is_only_one);
    }
    if (auto* done = std::get_if<Iteration::Done>(&state)) {
      return done->is_left_out ? without_output() : after(iteration, done->output);
    }
    std::vector<engine::Spawn> spawns;
    if (auto* next = std::get_if<Iteration::ToStart>(&state))
      spawns.push_back(std::move(next->spawn));
    return iterations_.suspend(state_, {.children = engine::ChildWait{}}, std::move(spawns));
  }

  std::optional<Outcome> after(const Iteration& iteration, const text::JsonText& output) {
    auto is_last = iterations_.is_last(iteration, output);
    if (auto* error = std::get_if<Error>(&is_last)) {
      return failure(in_iteration(std::move(*error), iteration.index), !call_.request.has_children);
    }
    if (!until_ || std::get<bool>(is_last)) return Outcome{.output = output};
    const engine::LoopNumbers numbers = call_.numbers();
    // A loop that is resumed after its last iteration gets as many again (J16).
    if (++state_.index % numbers.times_max == 0 &&
        !is_kept_iteration(iterations_.continued(), iteration.index)) {
      return failure(
          {"times_max_reached", "the condition " + text::in_quotes(until_->condition) +
                                    " is still false after " + std::to_string(numbers.times_max) +
                                    " iterations (times_max)"},
          !call_.request.has_children);
    }
    state_.previous = output;
    is_new_ = true;
    if (numbers.every == engine::Duration::zero()) return std::nullopt;
    return iterations_.suspend(state_,
                               {.due = engine::Due{call_.now + numbers.every, numbers.every}});
  }

  const FlowCall& call_;
  const std::optional<engine::Until>& until_;
  RepetitionState state_;
  Iterations iterations_;
  bool is_new_;  // the present iteration has no child
};

/// A body that runs for each item of a list, some at a time (F4).
class ItemLoop {
 public:
  ItemLoop(const FlowCall& call, std::uint32_t parallel)
      : call_(call),
        parallel_(parallel),
        state_(load_state<ItemLoopState>(call).value_or(ItemLoopState{})),
        iterations_(call, state_.context),
        items_(call) {}

  Outcome outcome() && { return iterations_.completed(decide()); }

 private:
  Outcome decide() {
    if (auto failed = take_settled()) return *std::move(failed);
    while (state_.open.size() < parallel_ && items_.has_item_at(state_.next_offset)) {
      if (call_.stop.stop_requested()) return stopped();
      if (started_bytes_ > started_bytes_max) {
        return iterations_.suspend(state_, {.due = engine::Due{call_.now}}, std::move(spawns_));
      }
      const Iteration next{state_.started++, items_.item_at(state_.next_offset), true};
      state_.open[next.index] = state_.next_offset;
      state_.next_offset += next.value.size() + 1;
      if (auto failed = advance(next)) return *std::move(failed);
    }
    if (state_.open.empty()) return collect();
    const engine::ChildWait wait{engine::ChildWait::Until::another_settled, state_.seen};
    return iterations_.suspend(state_, {.children = wait}, std::move(spawns_));
  }

  /// Goes on with the iterations whose children have settled since the last call.
  std::optional<Outcome> take_settled() {
    if (state_.open.empty()) return std::nullopt;
    // An iteration has at most one child that has not been seen.
    for (const storage::ChildLine& child :
         iterations_.children().settled(state_.seen, state_.open.size())) {
      if (started_bytes_ > started_bytes_max) break;  // The next wait then ends at once.
      call_.assert_that(child.number > state_.seen, "a loop takes each result once");
      state_.seen = child.number;
      iterations_.note_hidden_effect(child);
      const auto open = state_.open.find(static_cast<std::uint32_t>(std::stoul(child.key)));
      if (open == state_.open.end()) continue;
      if (auto failed = advance({open->first, items_.item_at(open->second)})) return failed;
    }
    return std::nullopt;
  }

  /// The step's outcome if the iteration has failed.
  std::optional<Outcome> advance(const Iteration& iteration) {
    Iteration::State state = iterations_.state_of(iteration);
    if (auto* failed = std::get_if<Iteration::Failed>(&state)) {
      const bool is_only_one = state_.started == 1 || !call_.request.has_children;
      failed->error = in_iteration(std::move(failed->error), iteration.index);
      return failure(call_, std::move(*failed), is_only_one);
    }
    if (auto* next = std::get_if<Iteration::ToStart>(&state)) {
      if (parallel_ > 1) started_bytes_ += spawn_bytes(next->spawn);
      spawns_.push_back(std::move(next->spawn));
    }
    if (std::holds_alternative<Iteration::Done>(state)) state_.open.erase(iteration.index);
    return std::nullopt;
  }

  /// The outputs are read from the children again, so that no checkpoint grows with the list.
  Outcome collect() {
    std::string outputs = "[";
    std::size_t whole_bytes = outputs.size();
    std::uint32_t index = 0;
    call_.assert_that(spawns_.empty(), "a loop that ends starts no body");
    iterations_.children().expect_all();
    for (std::uint64_t offset = ItemList::first_offset; items_.has_item_at(offset); ++index) {
      if (call_.stop.stop_requested()) return stopped();
      const Iteration iteration{index, items_.item_at(offset)};
      offset += iteration.value.size() + 1;
      const Iteration::State state = iterations_.state_of(iteration);
      const auto* done = std::get_if<Iteration::Done>(&state);
      if (!done) return unusable("child_missing", "a child job of this step has been removed");
      if (done->is_left_out) return without_output();
      const std::string_view output = done->output.empty() ? "null" : done->output.view();
      outputs.append(index == 0 ? "" : ",") += output;
      whole_bytes += (index == 0 ? 0 : 1) + engine::whole_size(output);
      if (whole_bytes < call_.limits.output_bytes_max) continue;
      if (!call_.step().output_is_used) return without_output();
      return unusable("too_large", "the outputs of its iterations have more than " +
                                       std::to_string(call_.limits.output_bytes_max) +
                                       " bytes, the limit; resolve the step with a smaller output, "
                                       "and give the loop an output that keeps less");
    }
    return {.output = text::JsonText(outputs + ']')};
  }

  static Outcome unusable(std::string code, std::string message) {
    return {.kind = OutcomeKind::bad_answer, .error = {std::move(code), std::move(message)}};
  }
  const FlowCall& call_;
  const std::uint32_t parallel_;
  ItemLoopState state_;
  Iterations iterations_;
  ItemList items_;
  std::vector<engine::Spawn> spawns_;
  std::size_t started_bytes_ = 0;
};

}  // namespace

Outcome execute_flow(const FlowCall& call) {
  if (!call.branch().racers.empty()) {
    Outcome outcome = execute_race(call);
    if (!outcome.output.empty() && is_winner_left_out(call, outcome.output.view())) {
      outcome.error = engine::output_left_out();
    }
    return outcome;
  }
  if (call.branch().for_each) return ItemLoop(call, call.numbers().parallel).outcome();
  return Repetition(call).outcome();
}

}  // namespace stepd::flow
