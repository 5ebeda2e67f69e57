#include <algorithm>
#include <boost/json/value.hpp>
#include <chrono>
#include <string>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/time/span.hpp"
#include "host/core/flow/functions/function_turn.hpp"
#include "host/core/flow/functions/function_values.hpp"
#include "host/core/flow/functions/recorded_arguments.hpp"
#include "host/core/rules/function_rules.hpp"

/// The parts of a turn that let a function's code change while its job runs (H3).
namespace stepd::flow {
namespace {

constexpr std::size_t memo_bytes_max = std::size_t{1} << 20U;
constexpr std::size_t arguments_bytes_max = std::size_t{8} << 20U;
constexpr std::size_t patch_names_bytes_max = 1000;  // A message shows so much.

/// Names the event in the output of a `wait.event`, or the first one in that of a multi-wait.
std::string event_in_words(std::string_view output) {
  const std::string_view events = text::child(output, "events");
  const std::string_view id = text::child(events.empty() ? output : text::child(events, "0"), "id");
  return id.empty() ? "an event" : "the event " + std::string(id);
}

}  // namespace

/// A package of release 1.0 repeats the patches and does not say which it has reached. That counts
/// as missing them all, but only once another package has served the job.
void FunctionTurn::check_patches() {
  const std::optional<PatchReport>& report = answer_.patch_report;
  if (!report && recorded_.patch_check == PatchCheck::unknown) return;
  const std::vector<std::string>& missed = report ? report->missed : recorded_.patches;
  if (missed.empty()) {
    state_.patch_check = PatchCheck::reached;
    return;
  }
  std::string fact = report ? "the code has not reached the job's patches "
                            : "the package cannot tell whether it has the job's patches ";
  fact += text::readable(json_of_patches(missed), patch_names_bytes_max);
  if (call_.request.may_yield) {
    throw TurnRefused({.kind = engine::OutcomeKind::not_started,
                       .error = {.code = std::string(engine::patch_missed_code),
                                 .message = fact + ", so another build gets the turn"}});
  }
  if (std::exchange(state_.patch_check, PatchCheck::missed) == PatchCheck::missed) return;
  if (call_.request.may_linger) {
    throw TurnRefused({.kind = engine::OutcomeKind::not_started,
                       .error = {.code = std::string(engine::patch_missed_code),
                                 .message = fact + ", and a worker that has them may soon connect"},
                       .retry_after = std::chrono::seconds(2)});
  }
}

void FunctionTurn::merge_memo() {
  NamedValues fields;
  merge_values(fields, state_.memo.view());
  merge_values(fields, text::without_blanks(answer_.memo));
  std::erase_if(fields, [](const auto& field) { return field.second == "null"; });
  state_.memo = fields.empty() ? text::JsonText() : json_of_values(fields);
  if (state_.memo.view().size() > memo_bytes_max) {
    refuse_as_bug(
        "the default values that the function has recorded have more than 1 MiB; pass these "
        "fields explicitly, or remove their defaults");
  }
}

bool FunctionTurn::continue_wait(engine::StepDefinition& wait, std::string_view operation) {
  const std::string_view replaced = text::child(operation, "replaces");
  if (replaced.empty()) return false;
  const auto numbers = operation_numbers("[" + std::string(replaced) + "]", recorded_.operations);
  if (numbers.empty()) refuse_as_bug("a wait can replace only a recorded operation");
  const auto child = call_.reader.child(
      call_.parent(), {.step = call_.request.step_index, .key = std::to_string(numbers.front())});
  const bool is_open = state_.open.contains(numbers.front());
  if (!is_open) {
    call_.notice(engine::NoticeCode::event_set_aside,
                 event_in_words(child && child->outcome ? child->outcome->output.view() : ""));
  }
  const std::string recorded = read_arguments(numbers).json;
  const auto timeout = text::parse_span(string_field(text::child(recorded, "args"), "timeout"));
  if (!child || !timeout) return is_open;
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(engine::created_at(child->job) +
                                                                 *timeout - call_.now);
  boost::json::value args = text::value_of(wait.args.view());
  args.as_object()["timeout"] = std::to_string(std::max<std::int64_t>(left.count(), 1)) + "ms";
  wait.args = text::JsonText(text::text_of(args));
  return is_open;
}

RecordedArguments FunctionTurn::read_arguments(std::span<const std::uint32_t> operations) const {
  return recorded_arguments(call_.reader, {.job = call_.parent(), .step = call_.request.step_index},
                            recorded_, operations, arguments_bytes_max);
}

}  // namespace stepd::flow
