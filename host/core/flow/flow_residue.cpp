#include "host/core/flow/flow_residue.hpp"

#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/timeouts.hpp"
#include "host/core/flow/states.hpp"
#include "host/core/rules/rules.hpp"
#include "storage/pages.hpp"

namespace stepd::flow {
namespace {

bool has_child_in_doubt(storage::Reader& reader, engine::JobId job, engine::StepIndex step) {
  constexpr std::size_t page = storage::lines_per_read;
  for (std::uint32_t after = 0;;) {
    const auto children = reader.settled_children(job, step, after, page);
    for (const storage::ChildLine& child : children) {
      after = child.number;
      if (!child.outcome || engine::is_name_of_undo(child.key)) continue;
      if (child.outcome->word == engine::JobWord::succeeded) continue;
      if (residue_of(reader, child.job).is_in_doubt || has_succeeded_too_late(reader, child)) {
        return true;
      }
    }
    if (children.size() < page) return false;
  }
}

/// The step's call has succeeded after an operator had abandoned it (O1).
bool has_outlasted_abandon(const engine::JobState& job, engine::StepIndex step) {
  return job.cause && job.cause->kind == engine::Cause::Kind::step_abandoned &&
         job.cause->step == step && job.steps[step].effect == engine::Effect::done &&
         !engine::only_reads(job, step);
}

}  // namespace

Residue residue_of(storage::Reader& reader, engine::JobId job) {
  const auto loaded = reader.find(job);
  if (!loaded) return {.has_left = true, .is_in_doubt = true};
  const engine::JobState state = engine::fold(*loaded);
  Residue residue;
  for (engine::StepIndex index = 0; index < state.steps.size(); ++index) {
    const engine::StepState& step = state.steps[index];
    residue.has_left = residue.has_left || std::holds_alternative<engine::Left>(step.condition);
    if (residue.is_in_doubt) continue;
    if (state.definition->steps[index].flow || engine::is_function(state, index)) {
      // A step that has succeeded has handled its doubts with a `catch`.
      residue.is_in_doubt =
          (step.effect != engine::Effect::done || has_outlasted_abandon(state, index)) &&
          step.children.unsuccessful != 0 && has_child_in_doubt(reader, job, index);
    } else {
      residue.is_in_doubt =
          (step.effect == engine::Effect::possible || has_outlasted_abandon(state, index)) &&
          !engine::needs_compensation(state, index);
    }
  }
  return residue;
}

std::optional<std::uint32_t> failed_iteration(storage::Reader& reader, const engine::JobState& job,
                                              engine::StepIndex step) {
  constexpr std::size_t page = 16;
  constexpr std::uint32_t children_max = 1024;
  const std::optional<engine::Cause>& cause = job.cause;
  const bool is_cause =
      cause && cause->kind == engine::Cause::Kind::step_abandoned && cause->step == step;
  const std::string& code = (is_cause ? cause->error : job.steps[step].last_error).code;
  if (code.empty()) return std::nullopt;
  const engine::Branch& branch = engine::branch_in(job, step);
  // An imported job has no checkpoint.
  const auto progress = stored_state<Progress>(reader, {job.id, step});
  if (progress && branch.until) return progress->index;
  std::uint32_t seen = progress ? progress->seen : 0;
  if (job.steps[step].cleanup == engine::CleanupStage::turns) {
    seen = stored_state<FunctionState>(reader, {job.id, step})
               .value_or(FunctionState{})
               .before_cancel()
               .seen;
  }
  for (std::uint32_t after = seen; after - seen < children_max;) {
    const auto children = reader.settled_children(job.id, step, after, page);
    for (const storage::ChildLine& child : children) {
      after = child.number;
      if (engine::is_name_of_undo(child.key)) continue;
      if (!child.outcome || child.outcome->word == engine::JobWord::cancelled) continue;
      if (child.outcome->error.code != code) continue;
      const auto index = static_cast<std::uint32_t>(std::stoul(child.key));
      const std::string handler = handler_key(branch, index);
      if (child.key == handler || !reader.child(job.id, {step, handler})) return index;
    }
    if (children.size() < page) break;
  }
  // The error is not a child's own, as when an iteration's `output` cannot be evaluated.
  if (!progress || progress->open.size() != 1 || engine::is_function(job, step))
    return std::nullopt;
  return *progress->open.begin();
}

std::string failed_type_in(storage::Reader& reader, engine::JobId job) {
  const auto loaded = reader.find(job);
  if (!loaded) return {};
  const engine::JobState state = engine::fold(*loaded);
  if (!state.cause || state.cause->kind != engine::Cause::Kind::step_abandoned) return {};
  const engine::Cause& cause = *state.cause;
  const engine::StepDefinition& step = state.definition->steps.at(cause.step);
  if (!step.flow && !engine::is_function(state, cause.step)) return step.type;
  const engine::Branch& branch = engine::branch_in(state, cause.step);
  const auto index =
      branch.is_loop() ? failed_iteration(reader, state, cause.step) : std::optional(0U);
  if (!index) return step.flow ? std::string() : step.type;
  for (const std::string& key : {handler_key(branch, *index), body_key(branch, *index)}) {
    const auto child = reader.child(job, {cause.step, key});
    if (!child || !child->outcome) continue;
    const bool is_cause = child->outcome->error.code == cause.error.code;
    return is_cause ? failed_type_in(reader, child->job) : std::string();
  }
  return {};
}

}  // namespace stepd::flow
