#pragma once

#include <memory>
#include <string>
#include <vector>

#include "plugins/brokers/connection.hpp"

/// A real broker, and a client of it that has nothing to do with stepd's.
class Server {
 public:
  Server() = default;
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;
  virtual ~Server() = default;

  [[nodiscard]] virtual const brokers::Driver& driver() const = 0;
  [[nodiscard]] virtual std::string url() const = 0;
  /// With TLS; empty: this one has none.
  [[nodiscard]] virtual std::string secured_url() const { return {}; }
  /// Makes the broker keep what is sent there.
  virtual void make(const std::string& place) = 0;
  /// Returns once the broker has it.
  virtual void send(const std::string& place, const std::string& body) = 0;
  /// All bodies that lie there, in their order; they are gone then.
  [[nodiscard]] virtual std::vector<std::string> taken(const std::string& place) = 0;

  /// At once, as after a crash.
  virtual void kill() = 0;
  /// Again, with what it has on disk.
  virtual void start() = 0;
  virtual void send_signal(int signal) = 0;

  /// What X.publish needs to know, apart from the body.
  [[nodiscard]] virtual boost::json::object target(const std::string& place) const = 0;
};

/// One of each kind for all cases, started by the first that needs it.
[[nodiscard]] Server& rabbitmq_server();
[[nodiscard]] Server& redis_server();
[[nodiscard]] Server& nats_server();
[[nodiscard]] Server& mqtt_server();
void make_rabbitmq_stream(const std::string& place);
/// All four, for GENERATE.
using AnyServer = Server& (*)();
[[nodiscard]] std::vector<AnyServer> every_server();

/// What brokers show on the loopback interface; it vouches for itself.
struct Certificate {
  std::string file;
  std::string key;
};
[[nodiscard]] const Certificate& certificate();

/// On the loopback interface, and nobody's a moment ago.
[[nodiscard]] std::string free_port();
