#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "host/core/rules/why.hpp"
#include "host/features/scope.hpp"

/// What tenants use of their quotas, for the metrics and for `why`.
namespace stepd::http {

/// Each value comes with the name of its quota.
struct QuotaFigures {
  std::vector<std::pair<std::string_view, std::uint64_t>> refusals{};
  std::vector<std::pair<std::string_view, std::size_t>> tenants_at_limit{};
};

/// The tenants at their quota of unsettled jobs are left out if the store cannot be read.
[[nodiscard]] QuotaFigures quota_figures(const Scope& scope, bool is_store_away);

/// Adds `waiting_for_quota` if a step or a job below it may wait for a slot, and the tenant is at
/// its quota of calls on this host (Q12).
[[nodiscard]] std::vector<engine::Reason> with_quota_wait(const Scope& scope,
                                                          const engine::JobDefinition& job,
                                                          std::vector<engine::Reason> reasons);

}  // namespace stepd::http
