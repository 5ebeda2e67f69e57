#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::dtm_grpc {

using Clock = std::chrono::steady_clock;

/// The status codes of gRPC that this server sends.
enum class Code : std::uint8_t {
  ok = 0,
  unknown = 2,
  not_found = 5,
  resource_exhausted = 8,
  failed_precondition = 9,
  aborted = 10,
  unimplemented = 12,
  internal = 13,
  unavailable = 14,
};

struct Response {
  Code code = Code::ok;
  std::string content;  // with `ok` the encoded message; otherwise the status message
};

/// A share of the 64 MiB that the calls of all connections may hold together.
class Reservation {
 public:
  /// `used` is the server's counter, which outlives the reservation. Any thread may release.
  explicit Reservation(std::atomic<std::size_t>& used) : used_(used) {}
  Reservation(Reservation&& other) noexcept
      : used_(other.used_), bytes_(std::exchange(other.bytes_, 0)) {}
  ~Reservation() { used_ -= bytes_; }

  /// False: there is not that much left, and nothing has changed.
  [[nodiscard]] bool grow(std::size_t bytes);

 private:
  std::atomic<std::size_t>& used_;
  std::size_t bytes_ = 0;
};

/// A unary call whose request has arrived completely.
struct Request {
  std::int32_t stream = 0;
  std::string path;  // "/package.Service/Method"
  std::string traceparent;
  std::string tracestate;
  std::string message;
  Reservation memory;
};

/// The server's side of one cleartext HTTP/2 connection, in the format of doc/PROTOCOL-HTTP2.md in
/// github.com/grpc/grpc. It answers reflection and malformed calls itself and hands out the other
/// calls. It never blocks. Only the server's I/O thread uses it.
class GrpcSession {
 public:
  /// The socket is borrowed.
  GrpcSession(int socket, std::atomic<std::size_t>& memory_used);
  ~GrpcSession();
  GrpcSession(const GrpcSession&) = delete;
  GrpcSession& operator=(const GrpcSession&) = delete;

  struct Events {
    std::vector<Request> requests;
    std::vector<std::int32_t> abandoned;  // streams of earlier requests that nobody waits for
  };

  /// Reads once from the socket.
  void receive();
  /// Writes what the socket accepts. Call it after each of the other functions that change state.
  void send();
  /// What has happened since it was last called.
  [[nodiscard]] Events take_events();

  /// Ignored if the client has abandoned the call.
  void respond(std::int32_t stream, const Response& response);
  /// Resets the calls that have waited for the client since before `limit`, to send its request or
  /// to read the response.
  void expire(Clock::time_point limit);
  /// Accepts no more calls. The connection ends when the requests handed out are answered.
  void shut_down();

  /// The socket must become writable before anything more is read.
  [[nodiscard]] bool is_blocked() const;
  [[nodiscard]] bool has_ended() const;
  /// When its last call ended or it was opened; the end of time while it has calls.
  [[nodiscard]] Clock::time_point idle_since() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace stepd::dtm_grpc
