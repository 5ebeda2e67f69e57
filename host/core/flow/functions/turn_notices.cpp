#include <algorithm>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/ignored_settings.hpp"
#include "host/core/flow/functions/function_turn.hpp"
#include "host/core/flow/overtaken_events.hpp"
#include "host/core/rules/multi_wait.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/function_instance.hpp"

/// These parts of a turn only add notices (O4).
namespace stepd::flow {
namespace {

/// All other steps come before this one, so none of them can still take an event.
bool ends_its_job(const engine::JobDefinition& job, engine::StepIndex step) {
  std::set<engine::StepIndex> followed;
  for (const auto& each : job.steps) followed.insert(each.after.begin(), each.after.end());
  return !followed.contains(step) && followed.size() + 1 == job.steps.size();
}

std::optional<storage::EventLine> unused_event(const FlowCall& call, const engine::Outcome& outcome,
                                               std::vector<std::string> keys) {
  const std::string& tenant = call.request.tenant;
  if (outcome.flow) {
    for (const engine::ReturnedEvent& returned : outcome.flow->returned) {
      auto event = stored_event(call.reader, tenant, returned.number);
      if (event && event->job == call.parent()) return event;
    }
  }
  keys.emplace_back();  // The empty key finds events that the function has never waited for.
  for (const std::string& key : keys) {
    auto events =
        call.reader.events({.tenant = tenant, .key = key, .kept_for = call.parent()}, {}, 1);
    if (!events.empty()) return std::move(events.front());
  }
  return std::nullopt;
}

}  // namespace

void FunctionTurn::note_near_limit() {
  const auto is_near = [](std::uint64_t used, std::uint64_t limit) {
    return 5 * used >= 4 * limit;
  };
  if (is_near(state_.operations, operations_max)) {
    call_.notice(engine::NoticeCode::near_limit, std::to_string(operations_max) + " operations");
  } else if (is_near(state_.results_bytes, results_bytes_max)) {
    call_.notice(engine::NoticeCode::near_limit, "256 MiB of results");
  }
}

void FunctionTurn::remember_event_key(const engine::StepDefinition& step) {
  constexpr std::size_t keys_max = 4;
  if (!engine::is_event_wait(step)) return;
  const auto multi = engine::parse_multi_wait(step.args.view());
  const auto* several = std::get_if<engine::MultiWait>(&multi);
  std::vector<std::string>& keys = state_.event_keys;
  for (const std::string& key :
       several != nullptr ? several->keys : std::vector{string_field(step.args.view(), "key")}) {
    std::erase(keys, key);
    if (keys.size() == keys_max) keys.erase(keys.begin());
    keys.push_back(key);
  }
}

void FunctionTurn::note_unused_events(const engine::Outcome& outcome) {
  if (state_.event_keys.empty()) return;
  // An instance leaves its unused events to a successor, or as dead letters (I3).
  if (engine::function_instance_of(*call_.request.flow_job) != nullptr) return;
  if (!ends_its_job(*call_.request.flow_job, call_.request.step_index)) return;
  if (const auto event = unused_event(call_, outcome, state_.event_keys)) {
    call_.notice(engine::NoticeCode::events_unused,
                 text::in_quotes(event->key) + " (id " + event->id + ')');
  }
}

void FunctionTurn::note_cancelled_work() {
  std::vector<std::string> keys;
  for (const auto& [operation, kind] : recorded_.open) {
    if (kind != OpenOperation::wanted || !state_.open.contains(operation)) continue;
    if (std::ranges::count(answer_.cancelled, operation) == 0)
      keys.push_back(std::to_string(operation));
  }
  if (keys.empty()) return;
  const auto child =
      call_.reader.child(call_.parent(), {.step = call_.request.step_index, .key = keys.front()});
  std::string subject = "operation ";
  subject += child ? text::in_quotes(operation_name(child->operation)) : keys.front();
  if (keys.size() > 1) subject += " and " + std::to_string(keys.size() - 1) + " more";
  call_.notice(engine::NoticeCode::cancelled_by_return, subject);
}

void FunctionTurn::note_ignored_options(const engine::JobDefinition& body,
                                        std::string_view operation, std::string_view prefix) {
  if (body.workflow) return;
  const engine::StepDefinition& step = body.steps.front();
  if (step.compensation) {
    note_ignored_options(*step.compensation->branches.front().body.job, operation, "compensate.");
  }
  if (!step.timeout && !step.heartbeat && step.retry == engine::RetryOverrides{}) return;
  engine::Findings findings;
  engine::warn_of_ignored_settings(body, engine::StepGraph(body.steps), {}, findings);
  for (text::Problem& found : findings.warnings) {
    std::string option = found.pointer.substr(engine::pointer_of_step(body, 0).size() + 1);
    if (option.starts_with("args/")) continue;
    // The remedies for a job file do not apply to a function.
    if (option == "timeout") {
      found.message = "bounds one call, and not the time that " + step.type + " waits; " +
                      (prefix.empty() && !is_cleanup(body) ? "to bound that, use the option within"
                                                           : "remove it");
    }
    std::ranges::replace(option, '/', '.');
    option.insert(0, prefix);
    option.append(" of operation ").append(text::in_quotes(operation_name(operation)));
    call_.notice(engine::NoticeCode::setting_ignored, option.append(" ").append(found.message));
  }
}

/// An answer does not name the winner, so this takes the first of this turn's timers that it keeps.
void FunctionTurn::note_overtaken_events(std::span<const std::uint32_t> losers) {
  if (losers.empty()) return;
  std::optional<engine::TimePoint> due;
  for (const auto& [operation, job] : timers_) {
    if (!due && std::ranges::count(losers, operation) == 0) due = end_by_timer(call_.reader, job);
  }
  if (!due) return;
  for (const std::uint32_t loser : losers) {
    const auto open = recorded_.open.find(loser);
    if (open == recorded_.open.end() || open->second == OpenOperation::discarded) continue;
    // The results of plain waits have come in the order of their events.
    if (open->second == OpenOperation::wanted_wait && !state_.open.contains(loser)) continue;
    const auto child = call_.reader.child(
        call_.parent(), {.step = call_.request.step_index, .key = std::to_string(loser)});
    if (!child || (child->outcome && child->outcome->settled_at <= due)) continue;
    if (note_overtaken_event(call_, child->job, operation_name(child->operation), *due)) return;
  }
}

}  // namespace stepd::flow
