#pragma once

#include <Poco/Net/ServerSocket.h>

#include <string>
#include <vector>

#include "host/config/config.hpp"

namespace stepd::daemon {

/// The addresses at which stepd serves requests without a token. Steps may run before stepd listens
/// and must already be kept from these (X55), so a port 0 is chosen here and held for its listener.
/// Any thread.
class TokenFreeListeners final {
 public:
  /// Throws http::ListenError if no port can be chosen.
  explicit TokenFreeListeners(const Config& config);
  TokenFreeListeners(const TokenFreeListeners&) = delete;
  TokenFreeListeners& operator=(const TokenFreeListeners&) = delete;

  /// These three return the configured address with the port that was chosen, or an empty text.
  [[nodiscard]] const std::string& dtm() const { return dtm_; }
  [[nodiscard]] const std::string& dtm_grpc() const { return dtm_grpc_; }
  [[nodiscard]] const std::string& webhooks() const { return webhooks_; }

  /// Returns those addresses and the Unix sockets of `listen`, as network::EgressRule has them.
  [[nodiscard]] const std::vector<std::string>& patterns() const { return patterns_; }
  /// Returns the addresses at which another machine reaches them.
  [[nodiscard]] const std::vector<std::string>& remote_patterns() const { return remote_patterns_; }
  [[nodiscard]] bool has_ports() const { return has_ports_; }

 private:
  std::string add(const std::string& text);

  std::vector<Poco::Net::ServerSocket> held_;  // They are bound, but do not listen.
  std::vector<std::string> patterns_;
  std::vector<std::string> remote_patterns_;
  bool has_ports_ = false;
  std::string dtm_;
  std::string dtm_grpc_;
  std::string webhooks_;
};

}  // namespace stepd::daemon
