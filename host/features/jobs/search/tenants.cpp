#include "host/features/jobs/search/tenants.hpp"

#include <set>

#include "base/http/problem.hpp"

namespace stepd::http {
namespace {

/// With zero counts if the tenant has no data.
storage::TenantLine tenant_named(storage::Reader& reader, const std::string& name) {
  // No tenant name sorts between this text and `name`: '~' is above every allowed character.
  std::string just_before = name;
  --just_before.back();
  just_before += '~';
  const auto found = reader.tenants(just_before, 1);
  return !found.empty() && found.front().name == name ? found.front()
                                                      : storage::TenantLine{.name = name};
}

}  // namespace

std::vector<storage::TenantLine> visible_tenants(const Scope& scope, const std::string& after,
                                                 std::size_t limit) {
  storage::Reader& reader = scope.host.reader();
  const std::set<std::string> own(scope.caller.tenants.begin(), scope.caller.tenants.end());
  if (own.empty()) return reader.tenants(after, limit);
  std::vector<storage::TenantLine> lines;
  for (auto name = own.upper_bound(after); name != own.end() && lines.size() < limit; ++name) {
    lines.push_back(tenant_named(reader, *name));
  }
  return lines;
}

std::vector<std::string> tenants_of(const Scope& scope, const api::Target& request,
                                    std::optional<bool> all_tenants) {
  constexpr std::size_t tenants_max = 1000;
  if (all_tenants != true) return {request.tenant};
  const auto lines = visible_tenants(scope, "", tenants_max + 1);
  if (lines.size() > tenants_max) {
    refuse(409, "too_many_tenants",
           "this list covers at most " + std::to_string(tenants_max) +
               " tenants, and there are more: ask for one tenant (see: GET /v1/tenants)");
  }
  std::vector<std::string> names;
  names.reserve(lines.size());
  for (const storage::TenantLine& line : lines) names.push_back(line.name);
  return names;
}

}  // namespace stepd::http
