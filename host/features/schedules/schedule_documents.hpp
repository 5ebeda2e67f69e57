#pragma once

#include <vector>

#include "host/core/definition/job_parser.hpp"
#include "host/features/scope.hpp"
#include "model/stored_definition.hpp"

/// What `Deployment` needs to know about `kind: schedule`.
namespace stepd::http {

/// Pointers are relative to the document, such as /cron or /job/args.
struct CheckedSchedule {
  std::vector<text::Problem> problems{};
  std::vector<text::Problem> warnings{};
  engine::JobDefinition job{};  // of a sample instant, validated; only without problems
};

/// Checks the row's document, and its job with a sample instant. `lookup` finds the workflows as
/// they will be. The caller checks that the queues of `job` exist.
[[nodiscard]] CheckedSchedule check_schedule(const Scope& scope,
                                             const engine::StoredDefinition& row,
                                             const engine::WorkflowLookup& lookup);

/// Sets `progress.due` to the first instant after `now`. Call it on every schedule row that an
/// edit creates, changes or resumes. It does nothing to rows of other kinds.
void set_next_due(engine::StoredDefinition& row, engine::TimePoint now);

}  // namespace stepd::http
