#include <memory>
#include <string>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/flow_iteration.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/damage.hpp"

namespace stepd::flow {
namespace {

bool has_done_all(storage::Reader& reader, engine::JobId job);

bool have_bodies_done_all(storage::Reader& reader, engine::JobId job, engine::StepIndex step) {
  constexpr std::size_t page = 32;  // Each child comes with its output.
  for (std::uint32_t after = 0;;) {
    const auto children = reader.settled_children(job, step, after, page);
    for (const storage::ChildLine& child : children) {
      after = child.number;
      const bool has_succeeded = child.outcome && child.outcome->word == engine::JobWord::succeeded;
      if (has_succeeded && !has_done_all(reader, child.job)) return false;
    }
    if (children.size() < page) return true;
  }
}

/// No operator has skipped a step of the job or of its bodies. A false `if` is no such skip.
bool has_done_all(storage::Reader& reader, engine::JobId job) {
  const auto loaded = reader.find(job);
  if (!loaded) return false;
  const engine::JobState state = engine::fold(*loaded);
  for (engine::StepIndex index = 0; index < state.steps.size(); ++index) {
    const engine::StepState& step = state.steps[index];
    if (step.choice && !step.choice->branch) continue;
    if (state.definition->steps[index].is_finally && step.last_call == 0) continue;
    if (!std::holds_alternative<engine::Succeeded>(step.condition)) return false;
    if (engine::has_bodies(state, index) && !have_bodies_done_all(reader, job, index)) return false;
  }
  return true;
}

/// Gives the body the outer values that it reads. A call in doubt has the output {}.
void give_scope(engine::JobDefinition& job, const FlowCall& call) {
  const engine::CallRequest& request = call.request;
  const std::string key = text::in_quotes(idempotency_key(request, engine::Phase::execute));
  IterationContext none;
  engine::Document document = Iterations(call, none).document();
  document.variables = {
      {.name = "execute_key", .value = key},
      {.name = "output", .value = request.own_output.empty() ? "{}" : request.own_output.view()}};
  job.args = {};
  add_outer_values(job, project(document, call.branch().body.reads));
}

}  // namespace

/// The body has the key of an undo, which no child of the step's execute can have.
engine::Outcome compensate_by_body(const FlowCall& call) {
  const std::string key = engine::name_of_undo(body_key(call.branch(), 0));
  const auto child =
      call.reader.child(call.request.id.job, {.step = call.request.step_index, .key = key});
  if (child && child->damaged) throw engine::damage_of(*child);
  if (child && child->outcome) {
    if (has_done_all(call.reader, child->job)) return {};
    return {.kind = engine::OutcomeKind::failed,
            .error = {.code = std::string(engine::effect_left_code),
                      .message = "the compensation in job " + engine::to_text(child->job) +
                                 " was skipped"}};
  }
  engine::Outcome outcome{.kind = engine::OutcomeKind::suspended,
                          .wait = engine::Wait{.children = engine::ChildWait{}}};
  if (child) return outcome;
  auto body = std::make_shared<engine::JobDefinition>(*call.branch().body.job);
  give_scope(*body, call);
  body->tenant = call.request.tenant;
  body->enclosure = engine::Enclosure{.is_cleanup = true};
  outcome.spawns.push_back({.key = key, .definition = std::move(body)});
  return outcome;
}

}  // namespace stepd::flow
