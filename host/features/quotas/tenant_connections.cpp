#include "host/features/quotas/tenant_connections.hpp"

#include <utility>

namespace stepd::http {

TenantConnections::ByTenant TenantConnections::counts() const {
  const std::scoped_lock lock(mutex_);
  return tenants_;
}

ConnectionSeat::~ConnectionSeat() {
  if (all_ == nullptr) return;
  const std::scoped_lock lock(all_->mutex_);
  leave();
}

void ConnectionSeat::leave() {
  if (std::exchange(is_busy_, false)) --tenant_->second.busy;
  if (--tenant_->second.open == 0) all_->tenants_.erase(tenant_);
  all_ = nullptr;
}

bool ConnectionSeat::begin_request(TenantConnections& all, const std::string& tenant,
                                   std::size_t max) {
  const std::scoped_lock lock(all.mutex_);
  // A route runs a second time when its large body has arrived.
  if (is_busy_ && tenant_->first == tenant) return true;
  if (all_ != nullptr) leave();
  const auto counted = all.tenants_.try_emplace(tenant).first;
  if (counted->second.busy >= max) return false;
  ++counted->second.open;
  ++counted->second.busy;
  all_ = &all;
  tenant_ = counted;
  max_ = max;
  is_busy_ = true;
  return true;
}

bool ConnectionSeat::end_request() {
  if (!std::exchange(is_busy_, false)) return true;
  const std::scoped_lock lock(all_->mutex_);
  --tenant_->second.busy;
  if (tenant_->second.open <= max_) return true;
  leave();
  return false;
}

}  // namespace stepd::http
