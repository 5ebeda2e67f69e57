#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/http/event_loop.hpp"
#include "base/http/head.hpp"
#include "base/http/websocket_frames.hpp"
#include "base/http/wire.hpp"

namespace stepd::http {

/// The application's side of a WebSocket. The event loop calls it, one thread at a time, so it
/// should not block. It is destroyed when no more messages will be received.
class WebSocketReceiver {
 public:
  virtual ~WebSocketReceiver() = default;
  virtual void receive(std::string_view message) = 0;
  /// The client has violated the protocol. What is sent during this call still goes out.
  virtual void violated(const std::string& reason) = 0;
};

/// The text messages that wait to be sent on a WebSocket. Any thread may call it, also after the
/// connection has ended. No call blocks or calls the receiver.
class WebSocketSender {
 public:
  /// The wire is borrowed until `discard`.
  WebSocketSender(Wire& wire, Waker wake, std::size_t bytes_max)
      : wire_(wire), wake_(std::move(wake)), bytes_max_(bytes_max) {}

  /// If the queue overflows, it is discarded and the connection is closed.
  void send(std::string message);
  /// Does the same, but the caller itself writes a short message if the connection is idle.
  void send_at_once(std::string message);
  /// Ends the connection after what is queued, or after three seconds if the client does not read.
  void close();

 private:
  friend class WebSocket;

  /// Returns the next messages as frames. Once it has returned none, the connection is idle.
  [[nodiscard]] std::string take_frames();
  /// The connection calls this before it uses the wire again.
  void end_idling();
  [[nodiscard]] bool is_closed() const;
  void discard();

  Wire& wire_;
  const Waker wake_;
  const std::size_t bytes_max_;

  mutable std::mutex mutex_;  // It guards what follows.
  std::deque<std::string> queue_;
  std::size_t bytes_ = 0;
  // While it is set, the wire is free and has no output, and `send` must wake the connection.
  bool is_idle_ = false;
  bool is_closed_ = false;
};

/// Returns the response that accepts the opening handshake (RFC 6455, 4.2). Throws Refusal.
[[nodiscard]] std::string accept_websocket(const Head& head);

/// A connection after its upgrade. It keeps reading while its output waits, so two sides that both
/// send much do not block each other. It has no idle timeout. One thread at a time.
class WebSocket {
 public:
  /// The wire is borrowed and outlives it.
  WebSocket(Wire& wire, const Upgrade& upgrade, const Waker& wake);
  ~WebSocket() { sender_->discard(); }
  WebSocket(const WebSocket&) = delete;
  WebSocket& operator=(const WebSocket&) = delete;

  /// Returns nothing once the close frame has been sent.
  [[nodiscard]] std::optional<Await> advance();

 private:
  void read();
  void handle(const Frame& frame);
  void begin_closing(CloseCode code, std::string_view reason = {});
  [[nodiscard]] std::string next_output();
  [[nodiscard]] Await await_writable(Wire::Clock::time_point until) const;

  Wire& wire_;
  FrameReader reader_;
  std::shared_ptr<WebSocketSender> sender_;      // The application shares it.
  std::unique_ptr<WebSocketReceiver> receiver_;  // It is null once closing has begun.
  std::string pong_;                             // Only the latest ping needs an answer (5.5.3).
  std::string close_frame_;
  Wire::Clock::time_point close_by_{};
  bool has_input_ended_ = false;
};

}  // namespace stepd::http
