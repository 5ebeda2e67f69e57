#pragma once

#include <functional>
#include <optional>

#include "host/features/jobs/job_page.hpp"
#include "storage/store.hpp"

/// Finds the steps that are being retried (R10). Tags lead to the jobs that have ever had such a
/// step, and their journals say whether they still do.
namespace stepd::http {

/// Gets the last error of a step, and returns true to end the search at that step.
using RetryVisitor = std::function<bool(const ListedError&)>;

/// Visits the retrying steps of the job, and then those of its bodies if it is an outermost job.
/// Returns the error at which `visit` has stopped, with the path of its step. Jobs that cannot be
/// read have no such steps.
std::optional<ListedError> find_retrying_step(storage::Reader& reader, const engine::LoadedJob& job,
                                              const RetryVisitor& visit);

}  // namespace stepd::http
