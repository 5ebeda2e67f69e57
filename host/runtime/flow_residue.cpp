#include "host/runtime/flow_residue.hpp"

#include "host/rules/job_state.hpp"

namespace stepd::runtime {
namespace {

/// The first body of the step that has not succeeded and matches.
template <class Matches>
std::optional<engine::JobId> find_unsuccessful(storage::Reader& reader, storage::StepOfJob step,
                                               const Matches& matches) {
  constexpr std::size_t page = 256;
  for (std::uint32_t after = 0;;) {
    const auto children = reader.settled_children(step.job, step.step, after, page);
    for (const storage::ChildLine& child : children) {
      after = child.number;
      if (!child.outcome || engine::is_name_of_undo(child.key)) continue;
      if (child.outcome->word == engine::JobWord::succeeded) continue;
      if (matches(child.job, child.outcome->error)) return child.job;
    }
    if (children.size() < page) return std::nullopt;
  }
}

bool has_child_in_doubt(storage::Reader& reader, engine::JobId job, engine::StepIndex step) {
  const auto is_in_doubt = [&reader](engine::JobId child, const engine::Error&) {
    return residue_of(reader, child).is_in_doubt;
  };
  return find_unsuccessful(reader, {job, step}, is_in_doubt).has_value();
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
    if (state.definition->steps[index].flow) {
      // A step that has succeeded has handled its doubts with a `catch`.
      residue.is_in_doubt = step.effect != engine::Effect::done &&
                            step.children.unsuccessful != 0 &&
                            has_child_in_doubt(reader, job, index);
    } else {
      residue.is_in_doubt =
          step.effect == engine::Effect::possible && !engine::needs_compensation(state, index);
    }
  }
  return residue;
}

std::string failed_type_in(storage::Reader& reader, engine::JobId job) {
  const auto loaded = reader.find(job);
  if (!loaded) return {};
  const engine::JobState state = engine::fold(*loaded);
  if (!state.cause || state.cause->kind != engine::Cause::Kind::step_abandoned) return {};
  const engine::Cause& cause = *state.cause;
  const engine::StepDefinition& step = state.definition->steps.at(cause.step);
  if (!step.flow) return step.type;
  // A step with bodies passes an error on, with at most a prefix to its message.
  const auto is_cause = [&cause](engine::JobId, const engine::Error& error) {
    return error.code == cause.error.code &&
           cause.error.message.find(error.message) != std::string::npos;
  };
  const auto body = find_unsuccessful(reader, {job, cause.step}, is_cause);
  return body ? failed_type_in(reader, *body) : std::string();
}

}  // namespace stepd::runtime
