#pragma once

#include <string>

#include "host/core/rules/job_state.hpp"
#include "model/catalogue.hpp"

namespace stepd::engine {

/// A deploy alone does not fix a compensation or probe, because it stays on its step's build. This
/// says what does, once another build is loaded or the error looks like a bug.
/// The result is empty, or a clause that begins with a semicolon.
[[nodiscard]] std::string advice_on_fixed_build(const JobState& job, StepIndex step,
                                                const Catalogue& catalogue, const Error& error);

/// No deploy reaches such a step. Workers, in contrast, can run new code under an old build label.
[[nodiscard]] bool is_pinned_to_plugin(const JobState& job, StepIndex step);

/// Says what to do about a bug in the step's workflow function.
[[nodiscard]] std::string advice_on_bug(const JobState& job, StepIndex step);

/// Says what to do when the build to which the step is pinned cannot take its call.
[[nodiscard]] std::string advice_on_missing_build(const JobState& job, StepIndex step);

/// Returns a further sentence for a step whose last call has timed out, and nothing for others.
[[nodiscard]] std::string advice_on_timeout(const JobState& job, StepIndex step,
                                            const Catalogue& catalogue);

}  // namespace stepd::engine
