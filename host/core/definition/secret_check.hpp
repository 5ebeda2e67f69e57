#pragma once

#include <vector>

#include "base/json/problem.hpp"
#include "host/core/definition/reference.hpp"
#include "model/definition.hpp"

namespace stepd::engine {

/// Adds the secrets that a step names to those of its job, and returns the problems. Another's
/// secret is reported as an absent one (X33). `place` is the pointer to the step's arguments.
[[nodiscard]] std::vector<text::Problem> take_secrets(JobDefinition& job, StepIndex step,
                                                      const References& found,
                                                      const Catalogue& catalogue,
                                                      const std::string& place);

/// Returns why the job's tenant may not use the connection that the step names, or an empty text.
/// A computed name is checked only by the step itself (X90).
[[nodiscard]] std::string connection_refusal(const JobDefinition& job, const StepDefinition& step,
                                             const Catalogue& catalogue);

}  // namespace stepd::engine
