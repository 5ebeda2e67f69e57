#pragma once

#include <functional>

#include "host/features/jobs/figures/job_figures.hpp"
#include "host/features/jobs/search/job_query.hpp"

/// What the routes of figures share.
namespace stepd::http {

/// Visits the jobs that the query selects, which has no filter that a JobKind lacks. A kind has its
/// failure tags if the query has tags, or if the visit asks for them.
struct FigureVisit {
  bool is_quick = false;
  bool with_failure_tags = false;
  std::function<void(const JobKind&, const JobGroup&)> add;
};
[[nodiscard]] Coverage visit_selected(const Scope& scope, const JobQuery& query, FigureVisit visit);

struct StateCount {
  std::string_view state;  // a literal; `active` stands for queued, running and waiting
  std::uint64_t jobs = 0;
};

/// A quick count of all tenants' jobs, without bodies and successful undos (B3). It is empty while
/// the count would be incomplete (R5).
[[nodiscard]] std::vector<StateCount> count_without_bodies(JobFigures& figures);

}  // namespace stepd::http
