#include "host/features/quotas/tenant_quotas.hpp"

#include <utility>

namespace stepd::http {

TenantQuotas::TenantQuotas(engine::Quotas quotas, storage::Survey& survey,
                           const runtime::Clock& clock,
                           std::function<void(engine::Quotas)> tell_engine)
    : tell_engine_(std::move(tell_engine)), unsettled_(survey, clock) {
  store(std::move(quotas));
}

void TenantQuotas::replace(engine::Quotas quotas) {
  const std::scoped_lock lock(replacing_);
  if (quotas == *current()) return;
  unsettled_.invalidate();  // The submits of a tenant without a quota were not counted.
  store(quotas);
  tell_engine_(std::move(quotas));
}

void TenantQuotas::store(engine::Quotas quotas) {
  const std::scoped_lock lock(mutex_);
  quotas_ = std::make_shared<const engine::Quotas>(std::move(quotas));
  is_used_ = quotas_->any([](const engine::Quota& quota) { return quota != engine::Quota{}; });
  counts_jobs_ =
      quotas_->any([](const engine::Quota& quota) { return quota.unsettled_jobs_max != 0; });
}

std::shared_ptr<const engine::Quotas> TenantQuotas::current() const {
  const std::scoped_lock lock(mutex_);
  return quotas_;
}

engine::Quota TenantQuotas::of(std::string_view tenant) const {
  if (!is_used()) return {};
  const std::scoped_lock lock(mutex_);
  return quotas_->of(tenant);
}

void TenantQuotas::count_refusal(const std::string& tenant, RefusingQuota quota) {
  constexpr std::size_t tenants_max = 10'000;
  const auto index = static_cast<std::size_t>(quota);
  const std::scoped_lock lock(mutex_);
  ++refusals_.total.at(index);
  auto& by_tenant = refusals_.by_tenant;
  if (by_tenant.size() < tenants_max || by_tenant.contains(tenant)) ++by_tenant[tenant].at(index);
}

TenantQuotas::Refusals TenantQuotas::refusals() const {
  const std::scoped_lock lock(mutex_);
  return refusals_;
}

}  // namespace stepd::http
