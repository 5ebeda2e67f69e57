#include "host/core/runtime/early_calls.hpp"

#include <algorithm>
#include <variant>

namespace stepd::runtime {
namespace {

bool is_early_start(const engine::CommitEffect& effect) {
  if (effect.on != engine::CommitEffect::On::nothing) return false;
  const auto* start = std::get_if<engine::StartCall>(&effect.action);
  return start != nullptr && (!start->request || !start->request->is_adopted);
}

std::vector<engine::BoxedCall> take_early_calls(engine::Turn& turn) {
  std::vector<engine::BoxedCall> calls;
  for (engine::CommitEffect& effect : turn.effects) {
    if (!is_early_start(effect)) continue;
    calls.push_back(std::move(std::get<engine::StartCall>(effect.action).request));
  }
  if (!calls.empty()) std::erase_if(turn.effects, is_early_start);
  return calls;
}

/// Says whether the engine's turn records only this call's start and the result that it is given.
bool serves_only(const engine::Turn& turn, const engine::CallRequest& call) {
  const auto is_its = [job = call.id.job](const engine::Change& change) {
    return change.job == job || (change.for_parent && change.for_parent->parent.job == job);
  };
  const auto only_reports = [](const engine::CommitEffect& effect) {
    return std::holds_alternative<engine::JobSettled>(effect.action) ||
           std::holds_alternative<engine::TellSpan>(effect.action);
  };
  return turn.submits.empty() && turn.postings.empty() && turn.requests.empty() &&
         std::ranges::all_of(turn.changes, is_its) &&
         std::ranges::all_of(turn.effects, only_reports);
}

}  // namespace

void EarlyCalls::hand_on(engine::Turn turn) {
  std::vector<engine::BoxedCall> calls = take_early_calls(turn);
  const bool may_wait = calls.size() == 1 && serves_only(turn, *calls.front());
  if (!calls.empty()) {
    const std::scoped_lock lock(mutex_);
    for (const engine::BoxedCall& call : calls) {
      undecided_.insert(call->id);
      by_batch_.emplace_back(turn.batch, call->id);
    }
  }
  waiting_.push_back(std::move(turn));
  if (!may_wait) {
    end_wait();
  } else if (!wait_end_) {
    wait_end_ = at_.clock.steady() + wait_max;
  }
  if (!calls.empty()) at_.start(std::move(calls));
}

void EarlyCalls::end_wait_if_due(bool is_last) {
  const bool is_urgent = is_awaited_.exchange(false) || is_last;
  if (wait_end_ && (is_urgent || at_.clock.steady() >= *wait_end_)) end_wait();
}

void EarlyCalls::end_wait() {
  wait_end_.reset();
  at_.post(std::exchange(waiting_, {}));
}

void EarlyCalls::settled(engine::BatchId batch) {
  if (by_batch_.empty() || by_batch_.front().first > batch) return;
  const std::scoped_lock lock(mutex_);
  for (; !by_batch_.empty() && by_batch_.front().first <= batch; by_batch_.pop_front()) {
    undecided_.erase(by_batch_.front().second);
  }
  decided_.notify_all();
}

bool EarlyCalls::await_record(const engine::CallId& call, engine::Duration limit) {
  std::unique_lock lock(mutex_);
  if (!undecided_.contains(call)) return true;
  is_awaited_ = true;
  at_.wake();
  return decided_.wait_for(lock, limit, [&] { return !undecided_.contains(call); });
}

}  // namespace stepd::runtime
