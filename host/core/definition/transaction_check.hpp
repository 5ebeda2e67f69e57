#pragma once

#include <optional>

#include "base/json/problem.hpp"
#include "model/catalogue.hpp"
#include "model/definition.hpp"

namespace stepd::engine {

/// Has the step of the job's transaction ask the plugin that speaks to its database; why that is
/// none that the job may name (P1, P13).
[[nodiscard]] std::optional<text::Problem> complete_transaction(JobDefinition& job,
                                                                const Catalogue& catalogue);

}  // namespace stepd::engine
