#pragma once

#include <cstdint>
#include <string>

#include "host/core/rules/step_bodies.hpp"

/// Writes the paths that `runtime::find_step_by_path` reads (B1).
namespace stepd::engine {

/// `reserve[3]` for a loop; for another step with bodies, its own path.
[[nodiscard]] inline std::string path_of_iteration(const std::string& step_path,
                                                   const Branch& branch, std::uint32_t index) {
  return branch.is_loop() ? step_path + "[" + std::to_string(index) + "]" : step_path;
}

/// `reserve[3].hold`, or `reserve[3]` if that is the iteration's only step and has no bodies.
[[nodiscard]] inline std::string path_of_step(const std::string& iteration_path,
                                              const JobState& body, StepIndex step) {
  const StepDefinition& definition = body.definition->steps[step];
  const bool is_only =
      body.steps.size() == 1 && !has_bodies(body, step) && !definition.compensation;
  if (is_only && iteration_path.ends_with(']')) return iteration_path;
  return iteration_path + "." + definition.id;
}

}  // namespace stepd::engine
