#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "model/definition.hpp"
#include "model/entry.hpp"
#include "model/permit.hpp"

/// The tags that a job is found by (R1). In the index a tag is one text, "name=value".
namespace stepd::engine {

inline constexpr std::string_view workflow_tag = "workflow";
inline constexpr std::string_view schedule_tag = "schedule";
inline constexpr std::string_view queue_tag = "queue";
inline constexpr std::string_view instance_tag = "instance";
inline constexpr std::string_view error_tag = "error";
inline constexpr std::string_view failed_step_tag = "failed_step";
inline constexpr std::string_view failed_limit_tag = "failed_limit";
inline constexpr std::string_view submitter_tag = "submitted_by";
/// An outermost job has this whole tag once a step in its tree has been in a backoff (R10).
inline constexpr std::string_view retried_tag_text = "stepd:retried=true";
/// A body with such a step has this tag, whose value is the id of the outermost job.
inline constexpr std::string_view retried_below_tag = "stepd:retried_below";
/// A resumed or partly rerun job has its `first_id` in this tag (J17).
inline constexpr std::string_view first_id_tag = "stepd:first_id";

[[nodiscard]] std::string tag_text(std::string_view name, std::string_view value);

/// Returns the `submitter` of the jobs that a function of this job submits. The index has it as
/// their `submitter_tag` (H8).
[[nodiscard]] std::string submitter_name(JobId function);
inline constexpr std::string_view job_submitter_prefix = "job:";

/// Returns the tag of the jobs with a call whose failure has counted for this breaker (Q5).
[[nodiscard]] std::string breaker_tag(const BreakerName& breaker);

/// Names and values that are fixed at acceptance: the job's own, then the host's.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> named_tags(const JobDefinition& job);

/// The same, as the index has them.
[[nodiscard]] std::vector<std::string> tags_of(const JobDefinition& job);

/// For steps with bodies, the type of the innermost step that has failed (B2).
using FailedTypes = std::map<StepIndex, std::string>;

/// `error` and `failed_step` for each step that these entries give up or park. A step that ends
/// only because its job rolls back has not failed. The tags of their notices are included.
[[nodiscard]] std::vector<std::string> failure_tags(const JobDefinition& job,
                                                    std::span<const Entry> entries,
                                                    const FailedTypes& inner = {});

}  // namespace stepd::engine
