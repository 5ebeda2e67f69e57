#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

/// What the connectors do, done with their libraries and nothing else.
namespace stepd::bench {

inline constexpr int in_flight = 100;
inline constexpr const char* loopback = "127.0.0.1";
inline constexpr const char* place = "bench";  // the queue, stream, subject or topic

/// Calls that are begun until the time is up, and then seen to their end. Any thread.
struct Load {
  std::string address;  // a URL or a port, as the library wants it
  std::string body;
  std::chrono::steady_clock::time_point end;
  std::atomic<std::int64_t> begun = 0;

  /// Counts a call; false: the time is up.
  [[nodiscard]] bool begin_call();
};

/// Of no other call, in no other run.
[[nodiscard]] std::string fresh_key();
/// Ends the process unless it holds: a call that has failed must not count.
void demand(bool holds, std::string_view what);
/// On a thread for each call in flight.
void side_by_side(const std::function<void()>& calls);

/// GID in the body stands for a fresh key.
void post_http(Load& load);
void send_mails(Load& load);
void call_grpc(Load& load);
/// Submits three-branch sagas to DTM's gRPC service; the body is the URL of every branch.
void submit_sagas_by_grpc(Load& load);
void publish_rabbitmq(Load& load);
void publish_redis(Load& load);
void publish_nats(Load& load);
void publish_mqtt(Load& load);

/// These answer everything with success, until they are killed.
void serve_http(const std::string& port);
void serve_grpc(const std::string& port);

}  // namespace stepd::bench
