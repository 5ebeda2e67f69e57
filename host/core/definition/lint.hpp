#pragma once

#include <vector>

#include "host/core/definition/step_graph.hpp"
#include "host/core/definition/validate.hpp"
#include "model/definition.hpp"

namespace stepd::engine {

/// What a job may hold and hardly means to: a step that gives up or is undone in another way than
/// it looks. Of a definition without problems; steps whose type is not known are passed over.
[[nodiscard]] std::vector<text::Problem> lint(const JobDefinition& job, const StepGraph& graph);

}  // namespace stepd::engine
