#pragma once

#include <Poco/Net/StreamSocket.h>

#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/http/interruption.hpp"

namespace dtm {

struct GrpcRequest {
  std::string authority;                                      // "host:port"
  std::string path;                                           // "/package.Service/Method"
  std::vector<std::pair<std::string, std::string>> metadata;  // names in lower case
  std::string_view message;
  std::chrono::milliseconds timeout{};
};

struct GrpcStatus {
  int code = 0;
  std::string message;
};

/// A cleartext HTTP/2 connection for unary gRPC calls, one call at a time. The calling thread does
/// all I/O, so only one thread may use it at a time. The format is that of doc/PROTOCOL-HTTP2.md in
/// github.com/grpc/grpc.
class GrpcConnection {
 public:
  explicit GrpcConnection(const Poco::Net::StreamSocket& socket);
  ~GrpcConnection();
  GrpcConnection(const GrpcConnection&) = delete;
  GrpcConnection& operator=(const GrpcConnection&) = delete;

  /// Discards the response message. Throws http::ExchangeFailed; its cause is `unreachable` if the
  /// server closed the connection or refused the stream before it responded. After an exception,
  /// the connection must not be used again.
  [[nodiscard]] GrpcStatus call(const GrpcRequest& request, http::Interruption& interruption);

  /// Whether the last call left it ready for another one.
  [[nodiscard]] bool is_reusable() const;

  /// Between calls: answers pings, and notices that the server is shutting down. Does not block.
  /// Returns `is_reusable`.
  [[nodiscard]] bool poll();

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace dtm
