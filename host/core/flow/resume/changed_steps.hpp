#pragma once

#include "host/core/values/parts.hpp"
#include "model/flow.hpp"

/// Compares a failed job's steps with those of a later version of its workflow (J18). Retry
/// policies and timeouts do not count as changes, and neither do defaults that a step type has
/// gained. Arguments are compared whole.
namespace stepd::flow {

[[nodiscard]] bool is_same_step(const engine::StepDefinition& old,
                                const engine::StepDefinition& latest,
                                const engine::Catalogue& catalogue, values::PartReader& parts);

/// The two steps have control flow, and differ at most in the jobs of their main bodies.
[[nodiscard]] bool is_same_around_bodies(const engine::StepDefinition& old,
                                         const engine::StepDefinition& latest,
                                         const engine::Catalogue& catalogue,
                                         values::PartReader& parts);

}  // namespace stepd::flow
