#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "host/features/dtm/grpc/call_dispatcher.hpp"

namespace stepd::dtm_grpc {

/// When a server has this many, a new connection replaces the one that has been idle longest.
inline constexpr std::size_t connections_max = 1024;

/// Serves unary gRPC without TLS from construction to destruction, with one thread for all I/O.
class GrpcServer {
 public:
  /// `address` is "tcp:HOST:PORT". `report` gets log lines on any thread. Throws http::ListenError.
  GrpcServer(const std::string& address, CallHandler handler,
             std::function<void(const std::string&)> report);
  /// Stops listening, ends the waits of calls under way, and sends their responses.
  ~GrpcServer();
  GrpcServer(const GrpcServer&) = delete;
  GrpcServer& operator=(const GrpcServer&) = delete;

  /// With the port it got.
  [[nodiscard]] const std::string& address() const;

 private:
  class Loop;
  std::unique_ptr<Loop> loop_;
};

}  // namespace stepd::dtm_grpc
