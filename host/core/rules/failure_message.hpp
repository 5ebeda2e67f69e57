#pragma once

#include <string_view>

#include "host/core/rules/job_state.hpp"
#include "model/message.hpp"

/// A tenant can subscribe to a message for each of its failed jobs (M22).
namespace stepd::engine {

inline constexpr std::string_view job_failed_type = "stepd.job_failed";

/// Says whether the job has failed, and is one whose failure is published.
[[nodiscard]] bool publishes_failure(const JobState& job);

/// Returns the message for a job that `publishes_failure`.
[[nodiscard]] Publish failure_message(const JobState& job);

/// Returns the tags for a job that a step of `submitter` submits. A handler of failures adds a
/// tag, so that the job's own failure cannot start that handler again.
[[nodiscard]] text::JsonText tags_of_submitted(const text::JsonText& tags,
                                               const JobDefinition& submitter);

}  // namespace stepd::engine
