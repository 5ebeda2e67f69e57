#pragma once

#include <vector>

#include "base/json/problem.hpp"
#include "model/definition.hpp"

namespace stepd::http {

/// Arguments that can never fit the `args_schema` of the workflow they are written for, whatever
/// their references and expressions yield: those of sub-workflows at any depth, and the job's own
/// `args_template`. This is how a changed schema is known to break another definition (V1).
[[nodiscard]] std::vector<text::Problem> check_workflow_calls(const engine::JobDefinition& job);

}  // namespace stepd::http
