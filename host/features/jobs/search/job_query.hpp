#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "host/features/json_body.hpp"
#include "host/operations/types.hpp"
#include "storage/store.hpp"

namespace stepd::http {

/// The jobs that a request selects: those that meet all of this (R2).
struct JobQuery {
  storage::JobFilter filter{};
  std::vector<std::string> tags{};                  // "name=value"
  engine::JobId from{};                             // the lowest id
  std::optional<engine::JobId> before{};            // above the highest
  std::string step_type{};                          // empty: any
  std::uint32_t workflow_version = 0;               // 0: any
  std::string prefix{};                             // of the name or the key
  std::optional<engine::TimePoint> unsettled_at{};  // `before` excludes the jobs submitted later
  bool retrying = false;
  /// With `retrying`, the failure tags are here, and describe that step (R10).
  std::vector<std::string> retry_tags{};
  std::optional<bool> has_rerun{};  // A resume is a rerun too.
  std::string error_class{};        // The job's listed error is an exception of this class (R14).
  bool all_tenants = false;         // `page_for` and the figures then ignore the filter's tenant.

  /// No index tells whether a job matches.
  [[nodiscard]] bool needs_definition() const {
    return !step_type.empty() || workflow_version != 0;
  }
  /// It has more than a JobFilter can say.
  [[nodiscard]] bool is_search() const {
    return !tags.empty() || from != engine::JobId{} || before || needs_definition() ||
           !prefix.empty();
  }
  [[nodiscard]] bool fits(const engine::JobDefinition& job) const;
  /// Whether it meets the filters that its line answers but no index does.
  [[nodiscard]] bool fits(const storage::JobLine& job) const;

  /// Narrows it to this job, which still has to meet the rest.
  void narrow_to(engine::JobId id);
};

/// The filters as a request gives them. Most operations take only some.
struct JobFilters {
  std::vector<std::string> state{}, tag{};
  std::optional<std::string> name{}, key{}, error{}, notice{}, workflow{}, step{}, prefix{};
  std::optional<std::string> since{}, until{}, unsettled_at{};
  std::optional<bool> attention{}, retrying{}, has_rerun{}, child{}, body{}, successful_undo{};
};

/// Reads those filters that the typed request has.
[[nodiscard]] JobFilters filters_in(const auto& request) {
  JobFilters given{.since = request.since, .until = request.until, .body = request.body};
  if constexpr (requires { given.state = request.state; }) given.state = request.state;
  if constexpr (requires { given.tag = request.tag; }) given.tag = request.tag;
  if constexpr (requires { request.name; }) {
    given.name = request.name;
    given.key = request.key;
    given.error = request.error;
    given.notice = request.notice;
    given.workflow = request.workflow;
    given.step = request.step;
    given.prefix = request.prefix;
    given.unsettled_at = request.unsettled_at;
  }
  if constexpr (requires { request.attention; }) {
    given.attention = request.attention;
    given.retrying = request.retrying;
    given.has_rerun = request.has_rerun;
  }
  given.child = request.child;
  given.successful_undo = request.successful_undo;
  return given;
}

/// These are for the parameters of a list, a figure or an export. They refuse a bad value with 400.
[[nodiscard]] JobQuery job_query_of(const std::string& tenant, const JobFilters& given,
                                    engine::TimePoint now);
[[nodiscard]] JobQuery job_query_in(const auto& request, engine::TimePoint now) {
  JobQuery query = job_query_of(request.tenant, filters_in(request), now);
  query.all_tenants = request.all_tenants.value_or(false);
  return query;
}

/// This is for the `filter` of a bulk action. It refuses a bad value with 422.
[[nodiscard]] JobQuery job_query_of(const Scope& scope, const std::string& tenant,
                                    const api::ActOnJobsFilter& filter);

}  // namespace stepd::http
