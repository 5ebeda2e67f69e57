#include "model/definition.hpp"

#include <algorithm>

#include "model/flow.hpp"

namespace stepd::engine {

std::optional<StepIndex> transaction_of(const JobDefinition& definition) {
  if (!definition.transaction) return std::nullopt;
  return static_cast<StepIndex>(definition.steps.size() - 1);
}

std::optional<StepIndex> finally_of(const JobDefinition& definition) {
  const std::size_t end = transaction_of(definition).value_or(definition.steps.size());
  if (end == 0 || end > definition.steps.size() || !definition.steps[end - 1].is_finally) {
    return std::nullopt;
  }
  return static_cast<StepIndex>(end - 1);
}

bool uses_control_flow(const JobDefinition& definition) {
  return definition.expressions ||
         std::ranges::any_of(definition.steps, [](const StepDefinition& step) {
           return step.flow || step.compensation || !step.condition.empty();
         });
}

std::optional<StepIndex> find_step(const JobDefinition& definition, std::string_view id) {
  for (StepIndex index = 0; index < definition.steps.size(); ++index) {
    if (definition.steps[index].id == id) return index;
  }
  return std::nullopt;
}

}  // namespace stepd::engine
