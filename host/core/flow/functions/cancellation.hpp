#pragma once

#include "host/core/flow/flow_step.hpp"

namespace stepd::flow {

/// The host's call for a function that a rollback has stopped, once its operations have settled
/// (H17). It records the cancel that the next turn delivers, or says that there is no clean-up.
[[nodiscard]] engine::Outcome cancel_function(const FlowCall& call);

/// Returns the outcome with which a function's step goes on to its compensations.
[[nodiscard]] engine::Outcome end_of_cleanup();

/// Returns whether the step is a function whose clean-up has started an operation.
[[nodiscard]] bool has_cleanup_operations(storage::Reader& reader, const engine::JobState& job,
                                          engine::StepIndex step);

}  // namespace stepd::flow
