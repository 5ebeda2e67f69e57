#pragma once

#include <string>
#include <string_view>

#include "host/core/flow/flow_step.hpp"

/// `flow.map` is an operation whose body has one step, a `for_each` over the body's own
/// arguments (H18).
namespace stepd::flow {

[[nodiscard]] inline bool is_map(const engine::JobDefinition& body) {
  const engine::SharedFlow& flow = body.steps.front().flow;
  return !body.workflow && flow && flow->branches.front().for_each;
}

/// Returns the job that a map runs for each item, or else the operation's body itself.
[[nodiscard]] inline const engine::JobDefinition& work_of(const engine::JobDefinition& body) {
  return *(is_map(body) ? body.steps.front().flow->branches.front().body.job.get() : &body);
}

/// Returns the step type or workflow that an operation runs.
[[nodiscard]] inline const std::string& target_of(const engine::JobDefinition& body) {
  const engine::JobDefinition& work = work_of(body);
  return work.workflow ? work.workflow->name : work.steps.front().type;
}

/// Returns a map's body in the job format, with an empty list. Its items are data, so they replace
/// that list after the check. Throws TurnRefused.
[[nodiscard]] std::string job_of_map(const FlowCall& call, std::string_view operation,
                                     const std::string& subject);

/// Returns the arguments of a map's body. Throws TurnRefused.
[[nodiscard]] text::JsonText arguments_of_map(const FlowCall& call, std::string_view operation,
                                              const std::string& subject);

}  // namespace stepd::flow
