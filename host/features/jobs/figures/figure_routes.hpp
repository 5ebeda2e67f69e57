#pragma once

#include <functional>

#include "base/http/problem.hpp"
#include "host/features/jobs/figures/job_figures.hpp"
#include "host/features/jobs/search/job_query.hpp"

/// What the routes of figures share.
namespace stepd::http {

/// Visits the jobs that the query selects, with the request's `quick` and `all_tenants`. The query
/// has no filter that a JobKind lacks. A kind has its failure tags if the query has tags, or if
/// `with_failure_tags` is set.
[[nodiscard]] Coverage visit_selected(const Scope& scope, const Request& request,
                                      const JobQuery& query, bool with_failure_tags,
                                      std::function<void(const JobKind&, const JobGroup&)> visit);

/// The fields `complete` and `counted_at`.
void write_coverage(JsonWriter& json, const Coverage& coverage);

struct StateCount {
  std::string_view state;  // a literal; `active` stands for queued, running and waiting
  std::uint64_t jobs = 0;
};

/// A quick count of all tenants' jobs, without bodies and successful undos (B3). It is empty while
/// the count would be incomplete (R5).
[[nodiscard]] std::vector<StateCount> count_without_bodies(JobFigures& figures);

}  // namespace stepd::http
