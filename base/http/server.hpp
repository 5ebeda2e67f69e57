#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/http/certificate.hpp"
#include "base/http/connections.hpp"
#include "base/http/handler.hpp"
#include "base/http/head.hpp"
#include "base/http/wire.hpp"

namespace stepd::http {

struct ServerSettings {
  std::vector<std::string> listen{};   // "unix:PATH", "tcp:HOST:PORT", "tls:HOST:PORT"
  Certificate* certificate = nullptr;  // borrowed; needed for any tls address
  std::string listen_dtm{};            // "tcp:HOST:PORT", where DTM's clients speak without a token
  Carries carries = Carries::tokens;   // It applies to the addresses in `listen`.
  Patience patience{};
  HeadLimits head_limits{};
  std::size_t connections_max = 10'000;  // see Connections
  /// Told of what broke in here, in the form of a log line. Any thread.
  std::function<void(const std::string&)> report = [](const std::string&) {};
};

/// Listens, and serves all clients from an event loop. Only a request that is being worked on holds
/// a thread.
class Server {
 public:
  Server(Handler handler, ServerSettings settings);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  /// Throws ListenError; then nothing listens. Once.
  void start();

  /// Takes in no more, answers the requests under way or waiting, ends streams and idle
  /// connections, and removes socket files. WebSockets go on. May be called twice and before
  /// `start`.
  void stop();

  /// Stops, sends what WebSockets have queued, and returns when they have ended.
  void close_websockets();

  /// Where it can be reached, in the form of the settings; with the port it got. After `start`.
  [[nodiscard]] std::vector<std::string> addresses() const;

  /// Where a browser finds it, without a path; empty: it has no TCP address. After `start`.
  [[nodiscard]] std::string dashboard() const;

  /// Any thread.
  [[nodiscard]] ConnectionFigures connections() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace stepd::http
