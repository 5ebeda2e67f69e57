#include <algorithm>
#include <string>
#include <utility>

#include "host/definition/ignored_settings.hpp"
#include "host/flow/functions/function_turn.hpp"
#include "host/flow/overtaken_events.hpp"
#include "host/text/json_cursor.hpp"

/// These parts of a turn only add notices (O4).
namespace stepd::flow {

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
