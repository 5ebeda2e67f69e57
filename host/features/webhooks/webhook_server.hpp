#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "base/http/server.hpp"
#include "base/network/address_range.hpp"
#include "host/features/webhooks/large_upload.hpp"
#include "host/features/webhooks/webhooks.hpp"

namespace stepd::http {

/// Strangers reach the listener of webhooks, so its connections are counted apart from the API's.
inline constexpr std::size_t webhook_connections_max = 1000;

struct WebhookSettings {
  std::string listen{};                // If it is empty, nothing listens.
  std::string url{};                   // If it is empty, it is derived from the address.
  Certificate* certificate = nullptr;  // It is borrowed, and needed for a tls address.
  engine::Limits limits{};
  std::vector<network::AddressRange> trusted_proxies{};
  std::function<void(const std::string&)> report = [](const std::string&) {};
};

/// Receives inbound webhooks (G7) on a listener that serves nothing else. `start` and `stop` are
/// those of Server.
class WebhookServer {
 public:
  /// The host is borrowed.
  WebhookServer(runtime::Host& host, const plugin::SecretPlaces& secrets, WebhookSettings settings);

  void start();
  void stop() { server_.stop(); }
  /// The address with the port that it got, or empty if nothing listens.
  [[nodiscard]] std::string address() const;
  [[nodiscard]] Webhooks& webhooks() { return webhooks_; }

 private:
  [[nodiscard]] Handler handler();
  [[nodiscard]] Answer answer(const Head& head, Body& body, const std::string& peer);

  runtime::Host& host_;
  const WebhookSettings settings_;
  Webhooks webhooks_;
  UploadBudget uploads_;
  Server server_;
};

}  // namespace stepd::http
