#pragma once

#include <boost/describe.hpp>
#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "plugins/grpc/call.hpp"

namespace rpc {

/// A server as the operator describes it.
struct Server {
  std::string address;           // "https://HOST:PORT", "http://HOST:PORT" or "unix:/PATH"
  std::string ca_file;           // PEM; empty: the system's certificate authorities
  std::string certificate_file;  // PEM, of this client, with key_file
  std::string key_file;
  std::string descriptor_file;  // empty: the server is asked
  std::string token;            // goes along as "authorization: Bearer …"
};
BOOST_DESCRIBE_STRUCT(Server, (),
                      (address, ca_file, certificate_file, key_file, descriptor_file, token))

/// What the operator may set.
struct Settings {
  std::map<std::string, Server> servers;
  bool any_address = false;  // jobs may name addresses
  std::chrono::milliseconds timeout = std::chrono::seconds{30};
};
BOOST_DESCRIBE_STRUCT(Settings, (), (servers, any_address, timeout))

/// A server that a job may call.
struct Reached {
  std::shared_ptr<const Client> client;  // owned by Servers and by the calls that use it
  std::string token;
};

/// The servers that jobs may call. Any thread.
class Servers final {
 public:
  /// Throws stepd::Refused when a setting cannot be.
  explicit Servers(Settings settings);

  /// By its name, or by an address where that is allowed. A connection is kept for as long as the
  /// files that it was made with stay the same. Throws stepd::Refused when there is no such server,
  /// and stepd::Retry when a file of it cannot be read.
  [[nodiscard]] Reached reach(const std::string& name);

  [[nodiscard]] std::chrono::milliseconds timeout() const { return settings_.timeout; }

 private:
  const Settings settings_;
  const stepd::network::EgressGuard egress_ = stepd::network::EgressGuard::of_plugin("grpc");
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<const Client>> clients_;  // of the configured servers
};

/// Shared by the plugin's description, which fills it when the plugin is configured, and by the
/// object of each call.
using SharedServers = std::shared_ptr<std::optional<Servers>>;

}  // namespace rpc
