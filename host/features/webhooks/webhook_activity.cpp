#include "host/features/webhooks/webhook_activity.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace stepd::http {

void DeliveryHistory::add(WebhookDelivery delivery) {
  constexpr std::size_t kept_of_each = 20;
  const bool is_repeat = delivery.outcome == DeliveryOutcome::repeated;
  const bool is_stored = is_repeat || delivery.outcome == DeliveryOutcome::accepted;
  const bool is_ignored = delivery.outcome == DeliveryOutcome::ignored;
  const std::scoped_lock lock(mutex_);
  ++(is_stored ? (is_repeat ? repeated_ : accepted_) : (is_ignored ? ignored_ : refused_));
  // Another method than POST comes from a browser or a crawler, and not from the sender.
  if (delivery.status != 405) {
    last_post_.refusal = is_stored || is_ignored ? std::nullopt : std::optional(delivery.outcome);
    // The clock of the host that reported the previous POST may be slightly ahead.
    last_post_.at = std::max(delivery.at, last_post_.at + engine::Duration(1));
  }
  auto& kept = is_stored ? successes_ : is_ignored ? ignored_deliveries_ : refusals_;
  kept.push_front(std::move(delivery));
  if (kept.size() > kept_of_each) kept.pop_back();
}

DeliveryHistory::Summary DeliveryHistory::summary() const {
  const std::scoped_lock lock(mutex_);
  Summary summary{accepted_, repeated_, ignored_, refused_};
  for (const auto* kept : {&successes_, &ignored_deliveries_, &refusals_}) {
    summary.deliveries.insert(summary.deliveries.end(), kept->begin(), kept->end());
  }
  std::ranges::stable_sort(summary.deliveries, std::greater{}, &WebhookDelivery::at);
  return summary;
}

std::optional<DeliveryOutcome> DeliveryHistory::refusing(engine::TimePoint now) const {
  const std::scoped_lock lock(mutex_);
  return now - last_post_.at < std::chrono::days(1) ? last_post_.refusal : std::nullopt;
}

LastPost DeliveryHistory::last_post() const {
  const std::scoped_lock lock(mutex_);
  return last_post_;
}

void DeliveryHistory::adopt(const LastPost& post) {
  const std::scoped_lock lock(mutex_);
  if (last_post_.at < post.at) last_post_ = post;
}

engine::Duration DeliveryRate::wait(engine::SteadyPoint full_at, engine::SteadyPoint now) const {
  return std::max(engine::Duration::zero(), full_at - now - slack_);
}

engine::Duration DeliveryRate::take(engine::SteadyPoint now) {
  engine::SteadyPoint full_at = full_at_.load();
  for (;;) {
    const engine::Duration left = wait(full_at, now);
    if (left > engine::Duration::zero()) return left;
    if (full_at_.compare_exchange_weak(full_at, std::max(full_at, now) + interval_)) return left;
  }
}

}  // namespace stepd::http
