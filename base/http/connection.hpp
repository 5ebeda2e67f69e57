#pragma once

#include <atomic>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/http/connections.hpp"
#include "base/http/event_loop.hpp"
#include "base/http/handler.hpp"
#include "base/http/websocket.hpp"
#include "base/http/wire.hpp"

namespace stepd::http {

/// What all connections share. Outlives them.
struct ConnectionScope {
  const Handler& handler;
  HeadLimits head_limits;
  Reply too_many;  // for a connection beyond the limit
  /// For what broke in here: answered with 500, and told to whoever runs the host.
  std::function<void(const std::string&)> report;
  const std::atomic<bool>& ending;
};

/// One client's connection: reads requests and answers them one after the other, until the client
/// goes, keeps us waiting, or sends what cannot be told apart from the next request any more.
///
///     head -> small_body -> route -> replied -> head
///                           route <-> large_body
///                           route -> pending -> replied
///                           route -> stream, download or websocket -> closing
///     head, replied -> closing -> lingering
class Connection final : public SocketTask {
 public:
  Connection(Wire wire, std::unique_ptr<Connections::Place> place, const ConnectionScope& scope,
             RequestHandler handler);

  [[nodiscard]] Await advance(const Wakeup& wakeup) noexcept override;

 private:
  using Clock = Wire::Clock;
  enum class Phase : std::uint8_t {
    head,
    small_body,
    route,
    large_body,
    pending,
    stream,
    download,
    websocket,
    replied,
    closing,
    lingering
  };
  /// What a phase waits for; absent: the next step can follow at once.
  using Step = std::optional<Await>;

  [[nodiscard]] Step step(const Wakeup& wakeup);
  [[nodiscard]] Step read_head();
  [[nodiscard]] Step read_small_body();
  [[nodiscard]] Step run_route(const Wakeup& wakeup);
  [[nodiscard]] Step read_large_body();
  [[nodiscard]] Step poll_pending(const Wakeup& wakeup);
  [[nodiscard]] Step watch_client();
  [[nodiscard]] Step feed_stream(const Wakeup& wakeup);
  [[nodiscard]] Step produce(const Wakeup& wakeup, Lane lane);
  [[nodiscard]] Step serve_websocket();
  [[nodiscard]] Step end_request();
  [[nodiscard]] Step close();
  [[nodiscard]] Step linger();

  [[nodiscard]] Await readable() const { return {Await::What::readable, wire_.receive_by()}; }
  [[nodiscard]] Reply reply_to_exception() const;
  [[nodiscard]] Await writable() const;
  [[nodiscard]] bool may_use_overflow();
  void refuse_at_limit();
  void take(Answer answer);
  void begin_websocket(const Upgrade& upgrade, const Waker& wake);
  void begin_source(std::shared_ptr<Source> source, const std::string& fields, Phase phase);
  void reply(const Reply& reply, bool may_keep_alive);
  [[nodiscard]] const std::string& date_field();

  Wire wire_;
  std::unique_ptr<Connections::Place> place_;
  const ConnectionScope& scope_;
  RequestHandler handler_;
  Phase phase_ = Phase::head;
  std::string date_field_;
  std::chrono::sys_seconds dated_{};
  bool lingers_ = false;
  std::size_t dropped_bytes_ = 0;
  std::unique_ptr<WebSocket> websocket_;

  // Of the present request.
  std::size_t searched_ = 0;  // bytes that do not hold the end of the head
  std::string head_text_;
  Head head_;
  std::unique_ptr<Body> body_;
  Lane route_lane_ = Lane::request;
  std::shared_ptr<Pending> pending_;
  std::shared_ptr<Source> source_;
  Clock::time_point due_at_{};  // of the next call of either
  bool is_due_ = false;
  bool is_last_ = false;
  bool has_had_turn_ = false;  // the source has been called in this advance
};

/// The log line for a request that ended with an exception.
[[nodiscard]] std::string failure(const Head& head, const std::exception& error);

}  // namespace stepd::http
