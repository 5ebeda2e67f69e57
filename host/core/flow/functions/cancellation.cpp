#include "host/core/flow/functions/cancellation.hpp"

#include <chrono>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/function_turn.hpp"
#include "host/core/flow/functions/timeouts.hpp"
#include "host/core/flow/unseen_events.hpp"
#include "model/damage.hpp"

namespace stepd::flow {
namespace {

text::JsonText cancel_json(const FunctionState& state, const engine::Error& cause,
                           engine::TimePoint now) {
  constexpr std::size_t message_bytes_max = 1000;
  std::string json = R"({"after":)" + std::to_string(state.kept_results + state.seen);
  json.append(R"(,"operations":)").append(std::to_string(state.operations));
  if (state.has_more) json += R"(,"more":true)";
  json.append(R"(,"at_ms":)") +=
      std::to_string(now.time_since_epoch() / std::chrono::milliseconds(1));
  text::append_quoted(json.append(R"(,"code":)"), cause.code);
  text::append_quoted(json.append(R"(,"message":)"),
                      text::readable(cause.message, message_bytes_max));
  return text::JsonText(std::move(json) + '}');
}

}  // namespace

engine::Outcome cancel_function(const FlowCall& call) {
  FunctionState state = load_state<FunctionState>(call).value_or(FunctionState{});
  if (!state.cleans_up) return end_of_cleanup();
  const auto loaded = call.reader.find(call.parent());
  if (!loaded) throw engine::UnreadableRecord("the job of a cancelled function is missing");
  const engine::JobState job = engine::fold(*loaded);
  UnseenEvents unseen(call.reader);
  unseen.add_untaken(call);
  const std::string hidden_effect = hidden_effect_after(call, state.seen);

  const std::uint32_t settled = job.steps[call.request.step_index].children.settled;
  call.assert_that(settled >= state.seen, "a function has had only results of settled operations");
  text::JsonText json = cancel_json(state, job.cause.value_or(engine::Cause{}).error, call.now);
  state.cancel = Cancellation{.operations = state.operations,
                              .seen = std::exchange(state.seen, settled),
                              .stopped_until = settled,
                              .unread = std::exchange(state.unread, {}),
                              .json = std::move(json)};
  state.open.clear();
  state.has_more = false;
  engine::Outcome outcome = unseen.returned_with(suspend_flow(
      call, state.stored(), {.due = engine::Due{.at = call.now, .span = engine::Duration(1)}}));
  outcome.flow.ensure().hidden_effect = hidden_effect;
  return outcome;
}

engine::Outcome end_of_cleanup() {
  engine::Outcome outcome{
      .kind = engine::OutcomeKind::cancelled,
      .error = {.code = "stopped",
                .message = "the function has ended, because its job rolls back"}};
  outcome.flow.ensure().ends_cleanup = true;
  return outcome;
}

void FunctionTurn::take_cleanup_answer() {
  answer_.commit.reset();
  answer_.replies = {};
  if (answer_.skipped.empty()) return;
  constexpr std::size_t name_bytes_max = 220;
  hidden_effect_ = call_.step().type + " has not run " +
                   text::readable(answer_.skipped.front(), name_bytes_max) +
                   (answer_.skipped.size() > 1 ? " and further steps" : "") +
                   ", which the cancel has stopped in a clean-up or refused outside one "
                   "(flow.cleanup in Node.js); if it "
                   "releases something, that may still be held";
}

/// A build that knows no cancel has only replayed the function, which has no clean-up there.
engine::Outcome FunctionTurn::end_cleanup(const engine::Outcome& answer) const {
  const bool has_failed =
      answer.kind == engine::OutcomeKind::failed || answer.kind == engine::OutcomeKind::refused;
  if (has_failed && answer.error.code != "cancelled") {
    return {.kind = engine::OutcomeKind::failed, .error = answer.error};
  }
  return end_of_cleanup();
}

bool has_cleanup_operations(storage::Reader& reader, const engine::JobState& job,
                            engine::StepIndex step) {
  if (job.steps[step].cleanup != engine::CleanupStage::turns) return false;
  const auto state = stored_state<FunctionState>(reader, {.job = job.id, .step = step});
  return state && state->cancel && state->operations > state->cancel->operations;
}

}  // namespace stepd::flow
