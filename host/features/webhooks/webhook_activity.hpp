#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "model/enumerators.hpp"
#include "model/permit.hpp"
#include "model/time.hpp"

/// What one host remembers of a webhook's requests. None of it is stored.
namespace stepd::http {

/// How a request has ended. The name is a metric's label, and the code of a refusal.
enum class DeliveryOutcome : std::uint8_t {
  accepted,
  repeated,
  ignored,
  no_such_webhook,
  bad_request,
  body_too_large,
  rate_exceeded,
  bad_signature,
  bad_timestamp,
  bad_body,
  bad_value,
  unavailable
};

[[nodiscard]] constexpr std::string_view outcome_word(DeliveryOutcome outcome) {
  return engine::enumerators<DeliveryOutcome>.at(static_cast<std::size_t>(outcome));
}

/// Requests by outcome.
using DeliveryCounts =
    std::array<std::atomic<std::uint64_t>, engine::enumerators<DeliveryOutcome>.size()>;

struct WebhookDelivery {
  engine::TimePoint at{};
  std::string from{};  // This is the address of the peer, which may be a proxy.
  int status = 200;
  DeliveryOutcome outcome = DeliveryOutcome::accepted;
  std::string id{};  // This and the next two are empty unless the request passed all checks.
  std::string type{};
  std::string key{};
  std::string detail{};
};

/// The latest POST to a webhook, on any host.
struct LastPost {
  engine::TimePoint at{};
  std::optional<DeliveryOutcome> refusal{};
  friend bool operator==(const LastPost&, const LastPost&) = default;
};

/// The recent deliveries of one webhook. Any thread.
class DeliveryHistory {
 public:
  struct Summary {
    std::uint64_t accepted = 0;
    std::uint64_t repeated = 0;
    std::uint64_t ignored = 0;
    std::uint64_t refused = 0;
    std::vector<WebhookDelivery> deliveries{};  // The newest is the first.
  };

  void add(WebhookDelivery delivery);
  [[nodiscard]] Summary summary() const;
  /// Returns why the latest POST was refused, if it was, and less than a day ago (G10).
  [[nodiscard]] std::optional<DeliveryOutcome> refusing(engine::TimePoint now) const;
  [[nodiscard]] LastPost last_post() const;
  /// Takes over what another host has reported, unless a later POST is known.
  void adopt(const LastPost& post);

 private:
  mutable std::mutex mutex_;  // It guards what follows.
  std::uint64_t accepted_ = 0;
  std::uint64_t repeated_ = 0;
  std::uint64_t ignored_ = 0;
  std::uint64_t refused_ = 0;
  LastPost last_post_;
  // These are kept apart, so that a flood of one kind does not hide the others.
  std::deque<WebhookDelivery> successes_;
  std::deque<WebhookDelivery> ignored_deliveries_;
  std::deque<WebhookDelivery> refusals_;
};

/// A token bucket, in the form of the generic cell rate algorithm. Any thread.
class DeliveryRate {
 public:
  explicit DeliveryRate(const engine::SemaphoreLevel& level)
      : interval_(level.interval), slack_(level.interval * (std::int64_t{level.burst} - 1)) {}

  /// How long until the next request is allowed; zero if it is now.
  [[nodiscard]] engine::Duration wait(engine::SteadyPoint now) const {
    return wait(full_at_.load(), now);
  }
  /// Likewise, and counts the request if it is allowed.
  [[nodiscard]] engine::Duration take(engine::SteadyPoint now);

 private:
  [[nodiscard]] engine::Duration wait(engine::SteadyPoint full_at, engine::SteadyPoint now) const;

  engine::Duration interval_;
  engine::Duration slack_;
  std::atomic<engine::SteadyPoint> full_at_{engine::SteadyPoint()};
};

}  // namespace stepd::http
