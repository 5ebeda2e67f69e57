#pragma once

#include "host/core/rules/job_state.hpp"

/// A deploy that raises a step type's timeout or heartbeat timeout reaches older jobs too (A5).
namespace stepd::engine {

/// Returns what the step's next call gets on this build, unless that is what the step has recorded.
[[nodiscard]] Rare<CallTimeouts> raised_timeouts(const JobState& job, StepIndex step,
                                                 const StepType& build);

/// Returns `raised`, or else what the step has recorded for its present phase.
[[nodiscard]] CallTimeouts timeouts_of_call(const JobState& job, StepIndex step,
                                            const Rare<CallTimeouts>& raised);

}  // namespace stepd::engine
