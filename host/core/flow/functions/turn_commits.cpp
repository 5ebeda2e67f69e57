#include <algorithm>
#include <string>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/function_turn.hpp"
#include "model/function_instance.hpp"

/// These parts of a turn record a commit (H15), and hand an instance over to its successor (I7).
namespace stepd::flow {

/// A replay repeats its commits, so code that gains one also commits what it has done before.
void FunctionTurn::take_commit(engine::OutcomeKind kind) {
  if (!answer_.commit) return;
  if (state_.request) {
    refuse_as_bug("flow.commit is called in a method, which commits when it returns; remove it");
  }
  if (call_.request.flow_job->enclosure) {
    refuse_as_bug(
        "flow.commit is called in a sub-workflow or in a step with control flow, whose caller must "
        "be able to undo it; commit in the outermost function");
  }
  if (*answer_.commit > state_.kept_results + state_.seen) {
    refuse_as_bug("the answer commits more results than the function has had");
  }
  if (*answer_.commit <= state_.kept_results + state_.committed.count) return;
  CommittedResults committed{.count = *answer_.commit - state_.kept_results};
  for (const auto& [place, number] : state_.moved) {
    if ((place <= committed.count) != (number <= committed.count)) {
      committed.exceptions.insert(number);
    }
  }
  // Only a turn that is suspended marks the operations that it discards.
  if (kind != engine::OutcomeKind::suspended) {
    for (const std::uint32_t operation : answer_.discard) {
      const auto child = call_.reader.child(
          call_.parent(), {.step = call_.request.step_index, .key = std::to_string(operation)});
      if (!child || !committed.covers(*child)) continue;
      if (committed.exceptions.erase(child->number) == 0)
        committed.exceptions.insert(child->number);
    }
  }
  state_.committed = std::move(committed);
}

/// The history stays as the last suspended turn has left it, because a resume begins there.
void FunctionTurn::save_last_commit(engine::Outcome& outcome) const {
  if (state_.committed.count == recorded_.committed.count) return;
  FunctionState saved = recorded_;
  saved.committed = state_.committed;
  outcome.checkpoint = encoded_checkpoint(saved.stored());
}

text::JsonText FunctionTurn::output_of(const engine::Outcome& answer) const {
  const engine::JobDefinition& job = *call_.request.flow_job;
  const bool is_instance = !job.enclosure && engine::function_instance_of(job) != nullptr;
  if (!answer_.continues) {
    if (is_instance && !engine::successor_arguments(answer.output.view()).empty()) {
      refuse_as_bug("the function returns an object with the reserved field " +
                    text::in_quotes(engine::continuation) + "; call continue_as_new instead");
    }
    return answer.output;
  }
  if (!is_instance) {
    refuse_as_bug(
        "continue_as_new is called outside an instance's own function; start the function with "
        "send, or start its next job with flow.submit");
  }
  if (text::child(call_.step().args.view(), "$ref") != R"("/args")") {
    refuse_as_bug("continue_as_new cannot pass arguments through the stored workflow " +
                  text::in_quotes(job.name) + R"(; give its step the args {"$ref": "/args"})");
  }
  if (answer.output.view().size() > call_.limits.inline_args_max()) {
    refuse_as_bug("the arguments of continue_as_new have more than " +
                  std::to_string(call_.limits.inline_args_max()) +
                  " bytes, the limit; hand on less, or keep the rest in a file");
  }
  check_arguments(check_, call_.step().type, answer.output.view(), "continue_as_new");
  return text::JsonText('{' + text::in_quotes(engine::continuation) + ':' + answer.output.text() +
                        '}');
}

}  // namespace stepd::flow
