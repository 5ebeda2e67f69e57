#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "host/features/json_body.hpp"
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

/// From the parameters of a list or an export. Refuses a bad value with 400.
[[nodiscard]] JobQuery job_query_in(const Request& request, engine::TimePoint now);

/// From the `filter` of a bulk action, which has the same names. Refuses a bad value with 422.
[[nodiscard]] JobQuery job_query_in(const JsonBody& filter, const std::string& tenant,
                                    engine::TimePoint now);

}  // namespace stepd::http
