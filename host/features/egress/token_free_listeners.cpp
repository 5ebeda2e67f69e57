#include "host/features/egress/token_free_listeners.hpp"

#include <filesystem>

#include "base/http/listener.hpp"
#include "base/network/egress_guard.hpp"

namespace stepd::daemon {

TokenFreeListeners::TokenFreeListeners(const Config& config)
    : dtm_(add(config.listen_dtm)),
      dtm_grpc_(add(config.listen_dtm_grpc)),
      webhooks_(add(config.webhooks.listen)) {
  for (const std::string& text : config.listen) {
    if (text.starts_with("unix:")) add(text);
  }
}

std::string TokenFreeListeners::add(const std::string& text) {
  if (text.empty()) return text;
  http::ListenAddress address = http::parse_listen_address(text, http::Carries::no_tokens);
  if (address.is_unix()) {
    patterns_.push_back("unix:" + std::filesystem::absolute(address.path).string());
    return text;
  }
  if (address.port == 0) {
    held_.push_back(http::hold_port(address));
    address.port = held_.back().address().port();
  }
  const std::string port = ":" + std::to_string(address.port);
  const auto host = network::parse_ip_address(address.host);
  const bool has_one_address = host && !host->is_unspecified();
  patterns_.push_back((has_one_address ? "[" + address.host + "]" : "*") + port);
  for (const auto& each : has_one_address ? std::vector{*host} : network::local_addresses()) {
    if (!each.is_loopback()) remote_patterns_.push_back("[" + network::to_text(each) + "]" + port);
  }
  has_ports_ = true;
  return text.substr(0, text.rfind(':')) + port;
}

}  // namespace stepd::daemon
