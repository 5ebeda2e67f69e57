#pragma once

#include <optional>

#include "host/core/rules/job_state.hpp"

/// A deploy can leave a job with arguments that fitted when it was accepted, and that the new build
/// refuses. That is no reason to roll the job back (J7, U4).
namespace stepd::engine {

/// Returns the error `bad_input` if the build refuses what the job's author has written. Data from
/// references and the body of a message are not examined.
[[nodiscard]] std::optional<Error> misfit_after_deploy(const JobState& job, StepIndex step,
                                                       const StepType& build);

/// Returns the outcome that replaces a call's refusal of such arguments.
[[nodiscard]] std::optional<Outcome> as_bad_input(const JobState& job, StepIndex step,
                                                  const Outcome& refusal,
                                                  const Catalogue& catalogue);

}  // namespace stepd::engine
