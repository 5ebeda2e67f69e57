#pragma once

#include <optional>
#include <string>
#include <vector>

#include "host/features/scope.hpp"

namespace stepd::http {

/// The tenants that the caller may see, by name.
[[nodiscard]] std::vector<storage::TenantLine> visible_tenants(const Scope& scope,
                                                               const std::string& after,
                                                               std::size_t limit);

[[nodiscard]] inline bool asks_for_all_tenants(const Request& request) {
  return request.query.truth("all_tenants").value_or(false);
}

/// The request's tenant, or with `all_tenants` all that the caller may see, by name. Refuses more
/// than 1,000 with 409.
[[nodiscard]] std::vector<std::string> tenants_of(const Scope& scope, const api::Target& request,
                                                  std::optional<bool> all_tenants);

}  // namespace stepd::http
