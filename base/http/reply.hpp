#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "base/http/problem.hpp"

namespace stepd::http {

class Source;

/// An answer whose status and length are known before its first byte is sent.
struct Reply {
  int status = 200;
  std::string body{};
  std::string_view content_type = "application/json";  // empty: it has no content
  std::string fields{};     // further header fields, each ending with CR LF
  bool is_endless = false;  // the head of a stream
  bool closes_connection = false;
  /// It produces so many bytes in place of `body`, and the connection then ends. It is shared only
  /// so that an Answer can be copied.
  std::shared_ptr<Source> source{};
  std::uint64_t source_bytes = 0;
};

[[nodiscard]] inline Reply reply_to(const Problem& problem) {
  const int seconds = problem.retry_after_seconds;
  return {.status = problem.status,
          .body = to_json(problem),
          .content_type = "application/problem+json",
          .fields = seconds == 0 ? "" : "Retry-After: " + std::to_string(seconds) + "\r\n",
          .closes_connection = problem.closes_connection};
}

/// Asks for another turn. Any thread, at any time, also after the request has ended; never blocks.
using Waker = std::function<void()>;

/// One call of a Pending or a Source. Calls never overlap, but may come from different threads.
struct Turn {
  const Waker& wake;
  bool is_last = false;  // the client has left or the server is stopping: do not wait any longer
};

/// The threads that a piece of work may run on. Each lane has its own limit.
enum class Lane : std::uint8_t {
  quick,    // does not block as a rule, so it runs on the event loop
  request,  // may block, for example until a commit
  update,   // a short read after a wake-up; thousands may be due at once
  probe,    // a health check, which never blocks and must not queue behind the others
  monitor,  // a request of a monitoring system, which may block
};

/// Produces the content of an event stream or a download, piece by piece.
class Source {
 public:
  virtual ~Source() = default;

  enum class Next : std::uint8_t { more, wait, end };
  /// Appends to `out`. It is called again once that has been sent: at once after `more`; after
  /// `wait` when it is woken or `patience` has passed, and sometimes for no reason. A download
  /// whose client has left gets one more call, with `is_last`; an event stream is only destroyed.
  [[nodiscard]] virtual Next produce(std::string& out, const Turn& turn) = 0;
  [[nodiscard]] virtual std::chrono::milliseconds patience() const { return std::chrono::hours(1); }
};

/// An event stream.
struct Stream {
  std::shared_ptr<Source> source;  // shared only so that an Answer can be copied
};

/// An answer too large for memory.
struct Download {
  std::optional<std::uint64_t> bytes;  // absent: it ends with the connection
  std::shared_ptr<Source> source;
  std::string_view content_type = "application/octet-stream";  // a literal
};

class Pending;

/// An answer that comes later. No thread is held meanwhile.
struct Later {
  std::shared_ptr<Pending> pending;  // shared only so that an Answer can be copied
};

class WebSocketReceiver;
class WebSocketSender;

/// Turns the connection into a WebSocket. Only a route may answer so, not a Pending.
struct Upgrade {
  std::string response;  // It comes from `accept_websocket`.
  std::size_t message_bytes_max = 0;
  std::size_t queued_bytes_max = 0;
  /// It is called once, unless the server is stopping or has too many connections.
  std::function<std::unique_ptr<WebSocketReceiver>(std::shared_ptr<WebSocketSender>)> connect{};
};

using Answer = std::variant<Reply, Stream, Download, Later, Upgrade>;

/// A request that waits for something. The request's Head and Body outlive it.
class Pending {
 public:
  virtual ~Pending() = default;

  /// Returns a Reply, another Later, or nothing to go on waiting. It is called at once, and then
  /// when it is woken, when `patience` has passed, when body bytes that it lacked have arrived, and
  /// sometimes for no reason, until it answers or throws as a route does.
  [[nodiscard]] virtual std::optional<Answer> poll(const Turn& turn) = 0;
  [[nodiscard]] virtual std::chrono::milliseconds patience() const { return std::chrono::hours(1); }
  /// The lane of the next poll.
  [[nodiscard]] virtual Lane lane() const { return Lane::update; }
};

/// Produces a Reply or a Later, or throws.
using Work = std::function<Answer()>;

/// Runs `work` and passes its Reply through `finish`, whether the Reply comes now or later.
/// `recover` is called inside a catch block when `work` or a later poll throws a std::exception;
/// it returns a Reply, which goes through `finish` too, or rethrows. Either may be empty. They may
/// be called after the route has returned.
struct Ending {
  std::function<Reply(Reply)> finish{};
  std::function<Reply()> recover{};
};
[[nodiscard]] Answer ending_with(const Work& work, Ending ending);

}  // namespace stepd::http
