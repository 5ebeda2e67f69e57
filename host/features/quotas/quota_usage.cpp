#include "host/features/quotas/quota_usage.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <optional>
#include <set>
#include <string>

#include "host/features/quotas/tenant_quotas.hpp"
#include "host/features/routes.hpp"

namespace stepd::http {
namespace {

/// The usage of all tenants at about one moment.
struct QuotaUsage {
  engine::Quotas quotas{};
  engine::CallsByTenant calls{};
  storage::JobsByTenant unsettled{};
  TenantConnections::ByTenant connections{};
  TenantQuotas::Refusals refusals{};
};

QuotaUsage quota_usage(const Scope& scope) {
  TenantQuotas* const quotas = scope.settings.quotas;
  if (quotas == nullptr) return {};
  return {.quotas = *quotas->current(),
          .calls = scope.host.calls_by_tenant(),
          .unsettled = quotas->unsettled().counts(),
          .connections = quotas->connections().counts(),
          .refusals = quotas->refusals()};
}

template <typename ByTenant>
typename ByTenant::mapped_type usage_of(const ByTenant& all, const std::string& tenant) {
  const auto found = all.find(tenant);
  return found == all.end() ? typename ByTenant::mapped_type{} : found->second;
}

/// A caller with all tenants gets those that have a table of their own or use something.
std::set<std::string> tenants_to_list(const Scope& scope, const QuotaUsage& usage) {
  std::set<std::string> names(scope.caller.tenants.begin(), scope.caller.tenants.end());
  if (!names.empty()) return names;
  const auto add = [&names](const auto& by_tenant) {
    for (const auto& entry : by_tenant) names.insert(entry.first);
  };
  names.emplace("default");
  add(usage.quotas.tenants);
  add(usage.calls);
  add(usage.unsettled);
  add(usage.connections);
  add(usage.refusals.by_tenant);
  return names;
}

api::QuotaPageTenant quota_fields(const QuotaUsage& usage, const std::string& tenant) {
  const engine::Quota& quota = usage.quotas.of(tenant);
  const auto [priority, unsettled_jobs, connections] = usage_of(usage.refusals.by_tenant, tenant);
  api::QuotaPageTenant fields{
      .name = tenant,
      .calls = usage_of(usage.calls, tenant).running,
      .priority_max = quota.priority_max,
      .unsettled_jobs = usage_of(usage.unsettled, tenant),
      .refused = {
          .priority = priority, .unsettled_jobs = unsettled_jobs, .connections = connections}};
  if (quota.calls_max != 0) fields.calls_max = quota.calls_max;
  if (quota.unsettled_jobs_max != 0) fields.unsettled_jobs_max = quota.unsettled_jobs_max;
  if (quota.connections_max != 0) {
    fields.connections = usage_of(usage.connections, tenant).busy;
    fields.connections_max = quota.connections_max;
  }
  return fields;
}

/// `used` projects a value of `by_tenant` to the number that `max` limits.
template <typename ByTenant, typename Projection>
std::size_t count_at_limit(const engine::Quotas& quotas, std::size_t engine::Quota::*max,
                           const ByTenant& by_tenant, Projection used) {
  return static_cast<std::size_t>(std::ranges::count_if(by_tenant, [&](const auto& entry) {
    const std::size_t limit = quotas.of(entry.first).*max;
    return limit != 0 && std::invoke(used, entry.second) >= limit;
  }));
}

std::optional<storage::JobsByTenant> unsettled_if_readable(TenantQuotas& quotas) {
  try {
    return quotas.counts_jobs() ? quotas.unsettled().counts() : storage::JobsByTenant{};
  } catch (const storage::StoreError&) {
    return std::nullopt;  // Other metrics report the store's trouble.
  }
}

}  // namespace

api::QuotaPage list_quotas(const Scope& scope, const api::ListQuotasRequest& request) {
  const QuotaUsage usage = quota_usage(scope);
  const std::set<std::string> names = tenants_to_list(scope, usage);
  auto name = names.upper_bound(request.after.value_or(""));
  api::QuotaPage page;
  for (; name != names.end() && page.tenants.size() < request.limit; ++name) {
    page.tenants.push_back(quota_fields(usage, *name));
  }
  if (name != names.end()) page.next = *std::prev(name);
  return page;
}

QuotaFigures quota_figures(const Scope& scope, bool is_store_away) {
  using engine::Quota;
  TenantQuotas* const quotas = scope.settings.quotas;
  const auto refused = quotas != nullptr ? quotas->refusals() : TenantQuotas::Refusals{};
  QuotaFigures figures;
  figures.refusals.reserve(refused.total.size());
  for (std::size_t kind = 0; kind < refused.total.size(); ++kind) {
    figures.refusals.emplace_back(refusing_quota_names.at(kind), refused.total.at(kind));
  }
  if (quotas == nullptr || !quotas->is_used()) {
    figures.tenants_at_limit = {{"calls", 0}, {"connections", 0}, {"unsettled_jobs", 0}};
    return figures;
  }
  const auto all = quotas->current();
  figures.tenants_at_limit = {
      {"calls", count_at_limit(*all, &Quota::calls_max, scope.host.calls_by_tenant(),
                               &engine::TenantCalls::running)},
      {"connections", count_at_limit(*all, &Quota::connections_max, quotas->connections().counts(),
                                     &TenantConnections::Counts::busy)}};
  if (const auto jobs = is_store_away ? std::nullopt : unsettled_if_readable(*quotas)) {
    figures.tenants_at_limit.emplace_back(
        "unsettled_jobs", count_at_limit(*all, &Quota::unsettled_jobs_max, *jobs, std::identity{}));
  }
  return figures;
}

std::vector<engine::Reason> with_quota_wait(const Scope& scope, const engine::JobDefinition& job,
                                            std::vector<engine::Reason> reasons) {
  const TenantQuotas* const quotas = scope.settings.quotas;
  const std::size_t max = quotas == nullptr || job.is_own ? 0 : quotas->of(job.tenant).calls_max;
  const auto lacks_slot = [](const engine::Reason& reason) {
    return reason.code == "ready" || reason.code == "waiting_for_slot";
  };
  // The reasons name only one job below a step, and the others may lack a slot.
  // A job does not take up its queue's permit while it waits for the quota.
  const auto may_lack_slot = [](const engine::Reason& reason) {
    return (reason.code == "running" && reason.child) || reason.code == "waiting_for_children" ||
           reason.code == "waiting_for_queue" || reason.code == "waiting_for_schedule";
  };
  const bool is_cause = std::ranges::any_of(reasons, lacks_slot);
  if (max == 0 || (!is_cause && std::ranges::none_of(reasons, may_lack_slot))) return reasons;
  if (usage_of(scope.host.calls_by_tenant(), job.tenant).running < max) return reasons;
  const std::string where = scope.host.hosts() != nullptr ? " on this host" : "";
  reasons.insert(
      is_cause ? reasons.begin() : reasons.end(),
      engine::Reason{
          .code = "waiting_for_quota",
          .message = "tenant " + job.tenant + " has reached its quota of " + std::to_string(max) +
                     " for running calls" + where +
                     ", so further steps wait until one ends or calls_max is raised in [quotas]",
          .hints = {{"list_quotas"}}});
  return reasons;
}

}  // namespace stepd::http
