#include <algorithm>
#include <string>
#include <vector>

#include "host/core/flow/flow_records.hpp"
#include "host/core/flow/functions/function_turn.hpp"
#include "host/core/flow/functions/timeouts.hpp"
#include "model/codec.hpp"

namespace stepd::flow {
namespace {

/// An answer does not say whether the function has caught a failure or discarded its operation. But
/// it takes the result `cancelled` only for a discarded one, and otherwise reports a change (H3).
storage::ChildLine as_cancelled(storage::ChildLine child) {
  if (!child.outcome) return child;
  child.outcome->word = engine::JobWord::cancelled;
  child.outcome->error.code = engine::not_needed_code;
  return child;
}

/// An error that the function cannot catch fails its step, also behind a result on which it throws.
void refuse_fatal_results(const FlowCall& call, const FunctionState& state) {
  for (const storage::ChildLine& child : untaken_results(call, state)) {
    const auto open = state.open.find(operation_of(child.key));
    const bool is_discarded = open != state.open.end() && open->second == OpenOperation::discarded;
    if (const auto fatal = result_of(call.reader, child, is_discarded).fatal) {
      throw TurnRefused({.kind = engine::OutcomeKind::failed, .error = *fatal});
    }
  }
}

OrderedResults next_single_result(const FlowCall& call, const FunctionState& state) {
  const storage::ChildLine displaced = StepChildren(call).settled(state.seen, 1).at(0);
  const auto at = displaced.outcome ? displaced.outcome->settled_at : std::nullopt;
  return {.numbers = {state.single_results().front()}, .times = {at.value_or(engine::TimePoint{})}};
}

}  // namespace

/// An answer does not say on which result the function has thrown, but a rollback must know which
/// events it has seen (E12). So the results then come one in each turn, in their usual order. A
/// turn without results first records that order, and shows that the replay itself does not throw.
std::optional<OrderedResults> FunctionTurn::results_of_turn() {
  const bool is_retry = call_.request.attempt > 1;
  if (state_.singly_until > state_.seen) {
    if (is_retry) refuse_fatal_results(call_, state_);
    return next_single_result(call_, state_);
  }
  std::optional<OrderedResults> order = order_of_results();
  if (!is_retry || state_.open.empty()) return order;
  const std::vector<storage::ChildLine> untaken = untaken_results(call_, state_);
  const auto count = static_cast<std::uint32_t>(order ? order->numbers.size() : untaken.size());
  const auto holds_event = [this](const auto& child) { return has_events(call_.reader, child); };
  if (count == 0 || (state_.unread.empty() && std::ranges::none_of(untaken, holds_event)))
    return order;
  if (!last_turns(call_.reader, {call_.parent(), call_.request.step_index}).has_thrown)
    return order;
  refuse_fatal_results(call_, state_);
  state_.singly_until = state_.seen + count;
  for (std::uint32_t at = 0; order && at < count; ++at) {
    const std::uint32_t place = state_.seen + at + 1;
    if (order->numbers[at] != place) state_.moved.push_back({place, order->numbers[at]});
  }
  return OrderedResults{};
}

/// An open operation has at most one child that has not been seen. If some are left unread, the
/// next wait ends at once.
std::string FunctionTurn::read_results() {
  constexpr std::size_t page = 32;  // Each child comes with its output.
  std::string results;
  const std::uint64_t bytes_before = state_.results_bytes;
  for (std::size_t count = page; count == page && !state_.open.empty();) {
    const auto children = StepChildren(call_).settled(state_.seen, page);
    count = children.size();
    for (const storage::ChildLine& child : children) {
      if (state_.results_bytes - bytes_before > turn_results_bytes_max) return results;
      take(child, results);
    }
  }
  return results;
}

std::optional<OrderedResults> FunctionTurn::order_of_results() const {
  const auto is_wait = [](const auto& open) { return open.second == OpenOperation::wanted_wait; };
  if (state_.open.size() < 2 || std::ranges::none_of(state_.open, is_wait)) return {};
  const auto includes = [&](const storage::ChildLine& child) {
    const auto found = state_.open.find(operation_of(child.key));
    return found != state_.open.end() && is_wait(*found);
  };
  const auto unsettled = [&](engine::TimePoint now) {
    std::vector<engine::JobId> waits;
    const storage::StepOfJob step{.job = call_.parent(), .step = call_.request.step_index};
    for (const storage::ChildLine& child : call_.reader.busy_children(step, now)) {
      if (includes(child)) waits.push_back(child.job);
    }
    return waits;
  };
  return results_in_order(call_, state_.seen, {.includes = includes, .unsettled = unsettled});
}

/// Beyond the limit in bytes the step parks, so it does not matter which results are left unread.
std::string FunctionTurn::read_results(const OrderedResults& order) {
  std::string results;
  for (std::size_t at = 0; at < order.numbers.size() && state_.results_bytes <= results_bytes_max;
       ++at) {
    storage::ChildLine child = StepChildren(call_).settled(order.numbers[at] - 1, 1).at(0);
    if (const std::uint32_t place = state_.seen + 1; place != child.number && child.outcome) {
      if (place > state_.singly_until) state_.moved.push_back({place, child.number});
      child.number = place;
      child.outcome->settled_at = order.times[at];
    }
    take(child, results);
  }
  return results;
}

void FunctionTurn::take(const storage::ChildLine& child, std::string& results) {
  const std::uint32_t operation = operation_of(child.key);
  const auto open = state_.open.find(operation);
  if (open == state_.open.end()) {
    throw engine::UnreadableRecord("an operation has settled that the function does not await");
  }
  const bool is_discarded = open->second == OpenOperation::discarded;
  OperationResult result = result_of(call_.reader, child, is_discarded);
  if (result.fatal)
    throw TurnRefused({.kind = engine::OutcomeKind::failed, .error = *result.fatal});
  if (!is_discarded && is_late_result(call_, child)) {
    if (result.has_succeeded) {
      late_.push_back(child.key);
    } else {
      has_late_failure_ = true;
      result = result_of(call_.reader, as_cancelled(child), true);
    }
  }
  call_.assert_that(child.number > state_.seen, "a function gets each result once");
  state_.seen = child.number;
  if (state_.open.size() > 1) state_.keys.lose_order();
  state_.results_bytes += engine::whole_size(result.json);
  results.append(results.empty() ? "" : ",") += result.json;
  const bool has_timed_out = child.outcome && child.outcome->error.code == engine::timed_out_code;
  if ((is_discarded || has_timed_out) && !engine::is_name_of_undo(child.key)) {
    unseen_events_.add_body(child.job);
  }
  if (std::string fact = hidden_effect_in(call_.reader, child); !fact.empty())
    hidden_effect_ = std::move(fact);
  if (!is_discarded && may_be_event(child)) state_.unread.insert(operation);
  if (open->second == OpenOperation::wanted_wait && recorded_.open.size() > 1 &&
      !may_be_event(child)) {
    timers_.emplace_back(operation, child.job);
  }
  if (is_discarded && result.has_succeeded) {
    spawns_.push_back(undo_operation(call_, check_, operation));
  } else {
    state_.open.erase(open);
  }
}

}  // namespace stepd::flow
