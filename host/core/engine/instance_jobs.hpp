#pragma once

#include <optional>
#include <string>

#include "host/core/engine/host_context.hpp"

/// Defines the jobs of the instances of workflow functions (I1, I3, I7).
namespace stepd::engine {

/// The store completes this definition's job with the message that starts it (I1).
[[nodiscard]] JobDefinition function_instance(JobDefinition definition, const std::string& name,
                                              const HostContext& host);

/// Returns the job that follows this settled job of an instance.
[[nodiscard]] std::optional<JobDefinition> successor_of(const JobState& job,
                                                        const MessageLink& link,
                                                        const HostContext& host);

}  // namespace stepd::engine
