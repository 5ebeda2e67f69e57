#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "host/core/definition/job_parser.hpp"
#include "host/features/scope.hpp"

/// Jobs that name workflows (V3, V4).
namespace stepd::http {

/// For plans and tests: a job, or a `kind: workflow` document that need not be stored, optionally
/// with `args`.
[[nodiscard]] engine::ParsedJob parse_draft(const Scope& scope, const std::string& tenant,
                                            std::string_view text);

/// `engine::validate` for plans and tests. A queue that has not been applied is only a warning.
[[nodiscard]] engine::Validated validate_draft(const Scope& scope, engine::ParsedJob job,
                                               const engine::Catalogue& catalogue);

/// The job that the same key and content made before the definitions changed (J3).
[[nodiscard]] std::optional<engine::JobId> earlier_job(const Scope& scope,
                                                       const std::string& tenant,
                                                       const engine::ParsedJob& job);

/// The rerun, with the latest version of the job's workflow as its replacement. Throws Refusal.
[[nodiscard]] engine::Verb with_latest_workflow(const Scope& scope, const engine::LoadedJob& job,
                                                engine::Verb rerun);

}  // namespace stepd::http
