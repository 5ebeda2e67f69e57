#include "host/core/flow/functions/operation_effects.hpp"

#include <variant>

#include "host/core/definition/step_snapshot.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/resumption.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

/// Undos and cleanups belong to the work before them, and are no effects of their own.
OperationEffects effects_of_bodies(storage::Reader& reader, storage::StepOfJob step) {
  constexpr std::size_t page = storage::lines_per_read;
  OperationEffects all;
  for (std::uint32_t after = 0;;) {
    const auto children = reader.settled_children(step.job, step.step, after, page);
    for (const storage::ChildLine& child : children) {
      after = child.number;
      if (engine::is_name_of_undo(child.key)) continue;
      const auto loaded = reader.find(child.job);
      if (!loaded) return {.has_lasting = true, .has_compensable = true};
      const engine::JobState body = engine::fold(*loaded);
      if (engine::is_cleanup(*body.definition)) continue;
      const OperationEffects inner = effects_of(reader, body);
      all.has_lasting = all.has_lasting || inner.has_lasting;
      all.has_compensable = all.has_compensable || (inner.has_compensable && !child.discarded);
    }
    if (children.size() < page) return all;
  }
}

/// An event that has returned (E12) is no effect, if a rerun's wait can take it again.
bool has_used_up_event(storage::Reader& reader, const engine::JobState& job,
                       engine::StepIndex step) {
  return std::ranges::any_of(events_of(job, step), [&](const engine::TakenEvent* event) {
    const storage::EventFilter filter{
        .tenant = job.definition->tenant, .key = event->key, .kept_only = true};
    const auto kept = reader.events(filter, engine::EventNumber{event->number.value + 1}, 1);
    return kept.empty() || kept.front().number != event->number || kept.front().job.has_value();
  });
}

OperationEffects effects_of_step(storage::Reader& reader, const engine::JobState& job,
                                 engine::StepIndex step) {
  const engine::StepDefinition& definition = job.definition->steps[step];
  if (definition.flow || engine::is_function(job, step)) {
    return effects_of_bodies(reader, {.job = job.id, .step = step});
  }
  if (engine::needs_compensation(job, step) && !lacks_undo(definition, args_of(job, step))) {
    return {.has_compensable = true};
  }
  if (engine::is_wait(definition)) return {.has_lasting = has_used_up_event(reader, job, step)};
  return {.has_lasting = job.steps[step].effect != engine::Effect::none && !only_reads(job, step)};
}

}  // namespace

OperationEffects effects_of(storage::Reader& reader, const engine::JobState& body) {
  OperationEffects all{.has_lasting = is_resumed(*body.definition)};
  for (engine::StepIndex step = 0; step < body.steps.size(); ++step) {
    const OperationEffects own = effects_of_step(reader, body, step);
    const bool is_left = std::holds_alternative<engine::Left>(body.steps[step].condition);
    all.has_lasting = all.has_lasting || own.has_lasting || is_left;
    all.has_compensable = all.has_compensable || (own.has_compensable && !body.backward);
  }
  return all;
}

}  // namespace stepd::flow
