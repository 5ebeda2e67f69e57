#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <stepd/plugin.hpp>
#include <string>
#include <vector>

#include "plugins/http/exchange.hpp"

namespace http {

/// What the operator may set.
struct Settings {
  std::string ca_file;  // PEM; empty: the system's certificate authorities
  std::chrono::milliseconds timeout = std::chrono::seconds{30};
  std::int64_t body_bytes_max = std::int64_t{64} << 20U;
  std::map<std::string, std::string> secrets;  // by the names that requests have for them
  // By the same names: further secrets of Standard Webhooks, while one is rotated.
  std::map<std::string, std::vector<std::string>> additional_secrets;
  std::string files;  // This folder has a subfolder for each tenant's downloads and uploads.
  std::int64_t file_bytes_max = files::default_file_bytes_max;
};
BOOST_DESCRIBE_STRUCT(Settings, (),
                      (ca_file, timeout, body_bytes_max, secrets, additional_secrets, files,
                       file_bytes_max))

/// What all requests of this plugin share: its settings, and the proxies that the environment
/// names. Any thread.
class Client {
 public:
  /// Throws stepd::Refused when a setting cannot be.
  explicit Client(const Settings& settings, stepd::network::EgressGuard egress = {});

  [[nodiscard]] Incoming send(const Outgoing& outgoing,
                              std::optional<std::chrono::milliseconds> timeout, int stop_fd) const;
  [[nodiscard]] Incoming send(const Outgoing& outgoing, const Bounds& bounds) const {
    return exchange(outgoing, bounds, surroundings_);
  }
  [[nodiscard]] std::chrono::milliseconds timeout() const { return timeout_; }
  [[nodiscard]] std::size_t body_bytes_max() const { return body_bytes_max_; }
  [[nodiscard]] std::size_t file_bytes_max() const { return file_bytes_max_; }
  [[nodiscard]] files::TenantFolder folder_of(const stepd::Context& context) const {
    return {files_, context};
  }

  /// The secret of this name, then its additional ones. Empty: there is no such secret.
  [[nodiscard]] std::vector<std::string> secrets(const std::string& name) const;

 private:
  std::chrono::milliseconds timeout_;
  std::size_t body_bytes_max_;
  std::size_t file_bytes_max_;
  std::string files_;
  std::map<std::string, std::vector<std::string>> secrets_;
  const std::unique_ptr<KeptConnections> kept_;
  Surroundings surroundings_;
};

/// Shared by the plugin's description, which fills it when the plugin is configured, and by the
/// object of each call.
using SharedClient = std::shared_ptr<std::optional<Client>>;

}  // namespace http
