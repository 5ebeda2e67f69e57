#pragma once

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "plugins/dtm/grpc_connection.hpp"

namespace dtm {

/// Idle connections to participants. A thread looks after them: a gRPC server that shuts down
/// gracefully waits until its clients answer a ping or disconnect. Any thread.
class GrpcPool {
 public:
  /// The connection to this "host:port" that was used last, or null. The server may have closed it
  /// within the last second.
  [[nodiscard]] std::unique_ptr<GrpcConnection> take(const std::string& authority);
  /// Closes it if it is not reusable. A full pool closes its oldest connection.
  void keep(const std::string& authority, std::unique_ptr<GrpcConnection> connection);

 private:
  using Clock = std::chrono::steady_clock;
  struct Idle {
    std::string authority;
    std::unique_ptr<GrpcConnection> connection;
    Clock::time_point since;
  };

  void look_after(const std::stop_token& stop);

  std::condition_variable_any wake_;
  std::mutex mutex_;
  std::vector<Idle> idle_;  // the oldest first
  std::jthread thread_{[this](const std::stop_token& stop) { look_after(stop); }};
};

}  // namespace dtm
