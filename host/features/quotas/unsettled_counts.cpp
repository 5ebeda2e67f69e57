#include "host/features/quotas/unsettled_counts.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace stepd::http {
namespace {

/// For a tenant that seems to have room, a count of this age will do.
constexpr engine::Duration count_is_fresh_for = std::chrono::milliseconds(100);
/// Each count is charged this many times its duration, and up to `count_credit_max` can be saved.
constexpr int count_cost_factor = 10;
constexpr engine::Duration count_credit_max = std::chrono::seconds(2);

}  // namespace

std::size_t UnsettledCounts::estimate(const std::string& tenant) const {
  std::size_t jobs = 0;
  for (const storage::JobsByTenant* part : {&counted_, &submitted_, &reserved_}) {
    const auto found = part->find(tenant);
    if (found != part->end()) jobs += found->second;
  }
  return jobs;
}

void UnsettledCounts::renew(bool may_skip) {
  const engine::SteadyPoint asked_at = clock_.steady();
  std::unique_lock counting(counting_, std::try_to_lock);
  if (!counting && may_skip) return;
  if (!counting) counting.lock();
  const engine::SteadyPoint begun_at = clock_.steady();
  {
    const std::scoped_lock lock(mutex_);
    if (counted_at_ && (*counted_at_ > asked_at || begun_at < allowed_from_)) return;
    // The store will count these. Until it has answered, they stay in the estimate.
    for (const auto& [tenant, jobs] : std::exchange(submitted_, {})) counted_[tenant] += jobs;
  }
  storage::JobsByTenant counted = survey_.unsettled_jobs();
  const auto took = clock_.steady() - begun_at;

  const std::scoped_lock lock(mutex_);
  counted_ = std::move(counted);
  counted_at_ = begun_at;
  allowed_from_ = std::max<engine::SteadyPoint>(allowed_from_, begun_at - count_credit_max) +
                  count_cost_factor * took;
}

std::shared_ptr<JobReservation> UnsettledCounts::reserve(const std::string& tenant,
                                                         std::size_t max) {
  std::unique_lock lock(mutex_);
  const bool has_room = counted_at_ && estimate(tenant) < max;
  const bool is_fresh = counted_at_ && clock_.steady() - *counted_at_ < count_is_fresh_for;
  if (!has_room || !is_fresh) {
    lock.unlock();
    renew(has_room);
    lock.lock();
  }
  if (estimate(tenant) >= max) return nullptr;
  ++reserved_[tenant];
  return std::make_shared<JobReservation>(*this, tenant);
}

storage::JobsByTenant UnsettledCounts::counts() {
  renew(false);
  const std::scoped_lock lock(mutex_);
  storage::JobsByTenant counts = counted_;
  for (const auto& [tenant, jobs] : submitted_) counts[tenant] += jobs;
  return counts;
}

void UnsettledCounts::invalidate() {
  const std::scoped_lock lock(mutex_);
  counted_at_.reset();
}

JobReservation::JobReservation(UnsettledCounts& counts, std::string tenant)
    : counts_(counts), tenant_(std::move(tenant)) {}

/// The job counts even if it was not stored, until the next count.
JobReservation::~JobReservation() {
  const std::scoped_lock lock(counts_.mutex_);
  ++counts_.submitted_[tenant_];
  if (--counts_.reserved_[tenant_] == 0) counts_.reserved_.erase(tenant_);
}

}  // namespace stepd::http
