#include <algorithm>
#include <string>
#include <utility>

#include "host/definition/ignored_settings.hpp"
#include "host/flow/functions/function_turn.hpp"
#include "host/flow/overtaken_events.hpp"
#include "host/text/json_cursor.hpp"

/// These parts of a turn only write to the job's log, and change no outcome.
namespace stepd::flow {
namespace {

constexpr std::size_t warned_options_max = 20;
constexpr std::size_t checksum_digits_max = 20;

/// Returns nothing if the answer has no valid checksums.
std::string_view reported_checksum(std::string_view checksums, std::string_view field) {
  if (!checksums.starts_with('{')) return {};
  const std::string_view json = text::child(checksums, field);
  if (json.empty()) return "0";
  const bool is_number = json.find_first_not_of("0123456789") == std::string_view::npos;
  return is_number && json.size() <= checksum_digits_max ? json : std::string_view();
}

}  // namespace

/// Each option of a step type is reported once, so that a loop does not flood the log.
void FunctionTurn::warn_of_ignored_options(const engine::JobDefinition& body,
                                           std::string_view operation, std::string_view prefix) {
  if (body.workflow) return;
  const engine::StepDefinition& step = body.steps.front();
  if (step.compensation) {
    warn_of_ignored_options(*step.compensation->branches.front().body.job, operation,
                            "compensate.");
  }
  if (!step.timeout && !step.heartbeat && step.retry == engine::RetryOverrides{}) return;
  engine::Findings findings;
  engine::warn_of_ignored_settings(body, engine::StepGraph(body.steps), {}, findings);
  for (text::Problem& found : findings.warnings) {
    std::string option = found.pointer.substr(engine::pointer_of_step(body, 0).size() + 1);
    if (option.starts_with("args/") || state_.warned_options.size() >= warned_options_max) continue;
    // The remedies for a job file do not apply to a function.
    if (option == "timeout") {
      found.message = "bounds one call, and not the time that " + step.type + " waits; " +
                      (prefix.empty() && !is_cleanup(body) ? "to bound that, use the option within"
                                                           : "remove it");
    }
    std::ranges::replace(option, '/', '.');
    option.insert(0, prefix);
    if (!state_.warned_options.insert(step.type + ' ' + option).second) continue;
    warnings_.push_back("the option " + option + " of operation " +
                        text::in_quotes(operation_name(operation)) + ' ' + found.message + " (" +
                        found.code + ')');
  }
}

/// An SDK of release 1.0 sends no checksums, so neither its turn nor the next can be compared.
void FunctionTurn::compare_checksums(std::string_view checksums, bool is_explained) {
  state_.checksum = reported_checksum(checksums, "after");
  if (recorded_.checksum.empty() || state_.checksum.empty() || is_explained) return;
  // No result comes between two portions, and an SDK may count the later portion as new.
  const auto replayed = reported_checksum(checksums, recorded_.has_more ? "after" : "before");
  if (replayed == recorded_.checksum || std::exchange(state_.has_warned_of_checksum, true)) return;
  warnings_.emplace_back(
      "the arguments of an earlier operation with an id, or the deferred steps, have changed since "
      "the last turn, because of a deploy or because they vary between replays. A recorded "
      "operation keeps its original arguments and result; check the job's result");
}

/// An answer does not name the winner, so this takes the first of this turn's timers that it keeps.
void FunctionTurn::warn_of_overtaken_events(std::span<const std::uint32_t> losers) {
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
    const std::string_view name = operation_name(child->operation);
    if (auto warning = overtaken_event_warning(call_.reader, child->job, name, *due)) {
      warnings_.push_back(*std::move(warning));
      return;
    }
  }
}

}  // namespace stepd::flow
