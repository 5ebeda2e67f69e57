#pragma once

#include <string>
#include <vector>

#include "tools/stepctl/client/job_fields.hpp"

/// The control flow of a step in a job or a plan, as text.
namespace stepd::stepctl {

/// A branch, a handler, a racer or the compensation of a step.
struct FlowPart {
  std::string label;                 // "else for each item in args.lines: workflow charge@2"
  std::string address;               // "[else]", as in the paths of `job test`
  std::vector<api::StepPlan> steps;  // In a job, they have only ids, types and control flow.
};
using Branches = std::optional<std::vector<api::StepFlowItem>>;

/// Returns nothing for a step without a body.
[[nodiscard]] std::vector<FlowPart> flow_parts(const api::Step& step);
[[nodiscard]] std::vector<FlowPart> flow_parts(const api::StepPlan& step);

/// "for_each stock.reserve, catch" for a step with a body, else its type.
[[nodiscard]] std::string type_text(const Branches& flow, const std::string& type);

/// "condition false, takes else (args.total = 120)"; empty if it has not been evaluated.
[[nodiscard]] std::string choice_text(const api::StepCondition& condition);

[[nodiscard]] bool is_function(const api::Step& step);
[[nodiscard]] bool is_function(const api::TreeStep& step);

/// Whether a step was abandoned because its race or function has discarded it (G3).
[[nodiscard]] bool is_discarded(const std::string& state, const std::optional<api::Error>& error);

[[nodiscard]] std::optional<api::StepIterations> iterations_of(const api::TreeStep& step);

/// "iterations: 2 of 5 finished, 1 under way", "operations: …", or the winner of a race; empty if
/// the step has none.
[[nodiscard]] std::string iterations_text(const api::Step& step);
[[nodiscard]] std::string iterations_text(const api::TreeStep& step);

/// "iteration 7 of step reserve in job …"
[[nodiscard]] std::string body_of_text(const api::JobBodyOf& place, bool is_operation);

}  // namespace stepd::stepctl
