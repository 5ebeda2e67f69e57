#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "host/core/engine/host_context.hpp"

/// Defines the jobs of the instances of workflow functions (I1, I3, I7, I17).
namespace stepd::engine {

/// The store completes this definition's job with the message that starts it (I1).
[[nodiscard]] JobDefinition function_instance(JobDefinition definition, const std::string& name,
                                              const HostContext& host);

/// Returns the job that follows this settled job of an instance.
[[nodiscard]] std::optional<JobDefinition> successor_of(const JobState& job,
                                                        const MessageLink& link,
                                                        const HostContext& host);

/// Says whether the job's function continues as new by returning this output (I7).
[[nodiscard]] bool is_hand_over(const JobDefinition& job, std::string_view output);

/// Says whether the job is an instance that has ended without success and may have had state (I17).
[[nodiscard]] bool awaits_resume(const JobState& job, const Catalogue& catalogue);

}  // namespace stepd::engine
