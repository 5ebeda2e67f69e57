#pragma once

#include "host/features/functions.hpp"

/// What the functions of the operations share; they stand in a file for each group, and are
/// declared by functions.hpp.
namespace stepd::http {

/// Cuts a list to its limit when one more was read to see whether there are more; says so.
template <typename Line>
[[nodiscard]] bool cut_to(std::size_t limit, std::vector<Line>& lines) {
  const bool more = lines.size() > limit;
  if (more) lines.resize(limit);
  return more;
}

/// Where a page goes on whose lines have numbers.
[[nodiscard]] inline std::optional<engine::EventNumber> before_in(const auto& request) {
  return request.before ? std::optional(engine::EventNumber{*request.before}) : std::nullopt;
}

/// What a request is about; refuses with 404 what is no id.
[[nodiscard]] engine::JobId job_id_in(const api::Target& request);

/// The job a request is about, as far as it is on disk. Refuses with 404 what is no id, or names no
/// job of the tenant. The refusal names the job's tenant only to a caller who may see that tenant.
[[nodiscard]] engine::LoadedJob find_job(const Scope& scope, const api::Target& request);

/// Who asks, as the query says; for the log, where nothing is left that could keep it.
[[nodiscard]] std::string actor_of(const Scope& scope, const std::optional<std::string>& parameter);

}  // namespace stepd::http
