#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "host/features/jobs/search/job_query.hpp"
#include "host/features/scope.hpp"
#include "storage/survey.hpp"

namespace stepd::http {

/// Why a job has failed, is parked or is being retried.
struct ListedError {
  std::string code{};
  std::string message{};
  std::string step{};  // empty: the job as a whole, as when its deadline has passed
  std::string step_type{};
  std::string connection{};            // It is set only for a retrying step.
  std::optional<std::string> place{};  // It comes with the summary, and names the step for people.
};

/// A job of a list, as it stands.
struct ListedJob {
  storage::JobLine line;
  std::string waits_for;  // a sentence; empty: it does not wait, or nobody asked
  std::string waits_code{};
  std::string_view park_reason{};  // a literal
  std::optional<ListedError> error{};
  std::optional<storage::RerunLine> rerun{};  // see Reruns::replacing
  std::optional<std::vector<std::pair<std::string, std::string>>> tags{};
  text::JsonText summary{};  // It is empty unless it was asked for (R13).
  std::string instance{};    // It comes with the summary.
};
struct JobPage {
  std::vector<ListedJob> jobs;
  std::optional<engine::JobId> looked_to;  // older ones may match, too; absent: all were looked at
};

struct PageAsked {
  std::optional<engine::JobId> before{};
  std::size_t limit = 0;
  bool explained = false;  // with what each waits for, and its error
};

/// The jobs that match, the newest first. The record of a job is not rewritten for every short
/// wait, so that where `queued`, `running` and `waiting` are to be told apart each job is asked
/// itself. At most 20,000 are looked at, or 10,000 for a search (R2).
[[nodiscard]] JobPage page_of(runtime::Host& host, JobQuery query, PageAsked asked);

/// The same, but with `all_tenants` across all tenants that the caller may see.
[[nodiscard]] JobPage page_for(const Scope& scope, JobQuery query, PageAsked asked);

/// Returns the job as an explained page would list it, or nothing if it is gone.
[[nodiscard]] std::optional<ListedJob> explained_job(runtime::Host& host, engine::JobId id);

}  // namespace stepd::http
