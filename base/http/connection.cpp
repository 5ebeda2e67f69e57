#include "base/http/connection.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>

#include "base/http/text.hpp"

namespace stepd::http {
namespace {

using What = Await::What;

/// A body up to this size is awaited before its route runs; the route decides about a larger one.
constexpr std::size_t small_body_bytes_max = std::size_t{16} << 10U;

std::string fields_of(const Download& download) {
  std::string fields = "Content-Type: " + std::string(download.content_type) + "\r\n";
  if (download.bytes) fields += "Content-Length: " + std::to_string(*download.bytes) + "\r\n";
  return fields;
}

bool may_run(Lane needed, const Wakeup& wakeup) {
  return needed == Lane::quick || needed == wakeup.lane || wakeup.lane == Lane::request;
}

}  // namespace

std::string failure(const Head& head, const std::exception& error) {
  return "request failed path=" + in_quotes(head.path) + " reason=" + in_quotes(error.what());
}

Connection::Connection(Wire wire, std::unique_ptr<Connections::Place> place,
                       const ConnectionScope& scope, RequestHandler handler)
    : wire_(std::move(wire)),
      place_(std::move(place)),
      scope_(scope),
      handler_(std::move(handler)) {}

/// Output is sent before anything else happens, so a client that does not read causes no work.
/// A WebSocket sends its output itself.
Await Connection::advance(const Wakeup& wakeup) noexcept {
  if (wakeup.may_read) wire_.allow_read();
  is_due_ = is_due_ || wakeup.is_woken;
  has_had_turn_ = false;
  if (scope_.ending && !websocket_) wire_.allow_pauses(false);
  try {
    for (;;) {
      if (!websocket_ && !wire_.flush()) return writable();
      const Step next = step(wakeup);
      if (next && (websocket_ || !wire_.has_output())) return *next;
    }
  } catch (const ClientGone&) {
    return {What::end};
  } catch (const std::exception& error) {
    scope_.report("connection failed reason=" + in_quotes(error.what()));
    return {What::end};
  }
}

Connection::Step Connection::step(const Wakeup& wakeup) try {
  switch (phase_) {
    case Phase::head:
      return read_head();
    case Phase::small_body:
      return read_small_body();
    case Phase::route:
      return run_route(wakeup);
    case Phase::large_body:
      return read_large_body();
    case Phase::pending:
      return poll_pending(wakeup);
    case Phase::stream:
      return feed_stream(wakeup);
    case Phase::download:
      return produce(wakeup, Lane::request);
    case Phase::websocket:
      return serve_websocket();
    case Phase::replied:
      return end_request();
    case Phase::closing:
      return close();
    case Phase::lingering:
      break;
  }
  return linger();
} catch (const Refusal& refusal) {
  reply(reply_to(refusal.problem), false);
  return std::nullopt;
}

Connection::Step Connection::read_head() {
  while (wire_.buffered().starts_with("\r\n")) {
    wire_.take(2);
    searched_ = 0;
  }
  const std::string_view text = wire_.buffered();
  const auto end = text.find("\r\n\r\n", searched_ < 3 ? 0 : searched_ - 3);
  const std::size_t bytes = end == std::string_view::npos ? text.size() : end + 4;
  if (bytes > scope_.head_limits.bytes_max) {
    refuse(431, "head_too_large",
           "the request head has more than " + std::to_string(scope_.head_limits.bytes_max) +
               " bytes");
  }
  if (end != std::string_view::npos) {
    head_text_.assign(text.substr(0, bytes));
    wire_.take(bytes);
    head_ = parse_head(head_text_, scope_.head_limits);
    head_.path = scope_.handler.route_path(head_.path);
    body_ = std::make_unique<Body>(wire_, head_);
    phase_ = Phase::small_body;
    if (place_->is_in_overflow() && !may_use_overflow()) refuse_at_limit();
    return std::nullopt;
  }
  searched_ = text.size();
  const Wire::Arrival arrival = wire_.receive();
  if (searched_ == 0 && !wire_.buffered().empty()) {
    wire_.begin_request();  // until then it was idle, which is no delay
    return std::nullopt;
  }
  if (arrival == Wire::Arrival::none) return readable();
  if (arrival != Wire::Arrival::bytes && place_->is_in_overflow()) {
    refuse_at_limit();
    lingers_ = false;
    return std::nullopt;
  }
  if (arrival == Wire::Arrival::slow && !wire_.buffered().empty()) {
    refuse(408, "too_slow", "the request did not arrive in time: send it again");
  }
  if (arrival != Wire::Arrival::bytes) phase_ = Phase::closing;
  return std::nullopt;
}

bool Connection::may_use_overflow() {
  if ((head_.method != "GET" && head_.method != "HEAD") || !body_->finished()) return false;
  const Lane lane = scope_.handler.lane_of(head_, std::nullopt);
  if (lane != Lane::probe && (lane != Lane::monitor || !place_->pin())) return false;
  // It gets one answer and does not linger for whatever else it has sent.
  head_.keeps_alive = false;
  wire_.take(wire_.buffered().size());
  return true;
}

void Connection::refuse_at_limit() {
  place_->count_refusal();
  reply(scope_.too_many, false);
}

Connection::Step Connection::read_small_body() {
  std::optional<std::string_view> body;
  if (!head_.chunked && !head_.expects_continue && head_.length <= small_body_bytes_max) {
    while (wire_.buffered().size() < head_.length) {
      if (!body_->receive()) return readable();
    }
    body = wire_.buffered().substr(0, head_.length);
  }
  route_lane_ = scope_.handler.lane_of(head_, body);
  phase_ = Phase::route;
  return std::nullopt;
}

Connection::Step Connection::run_route(const Wakeup& wakeup) {
  if (route_lane_ == Lane::quick && wakeup.is_stalled) route_lane_ = Lane::request;
  if (!may_run(route_lane_, wakeup)) return Await{.what = What::lane, .lane = route_lane_};
  Answer answer;
  try {
    answer = handler_(head_, *body_);
  } catch (const BodyIncomplete&) {
    phase_ = Phase::large_body;
    return std::nullopt;
  } catch (const std::exception&) {
    answer = reply_to_exception();
  }
  body_->let_go();
  if (body_->finished() && body_->gathered_bytes() != 0) {
    // A request that goes on to wait does not keep its large body. The job or message that was
    // made of it counts in its place until the commit (D13).
    const bool is_pending = std::holds_alternative<Later>(answer);
    static_cast<void>(place_->hold_body_bytes(is_pending ? body_->gathered_bytes() : 0));
    body_ = std::make_unique<Body>(wire_, Head{});
  }
  if (const auto* upgrade = std::get_if<Upgrade>(&answer)) {
    begin_websocket(*upgrade, wakeup.wake);
  } else {
    take(std::move(answer));
  }
  return std::nullopt;
}

Connection::Step Connection::read_large_body() {
  if (body_->gather()) {
    phase_ = Phase::route;
    return std::nullopt;
  }
  if (!place_->hold_body_bytes(body_->gathered_bytes())) {
    refuse(503, "too_many_uploads",
           "too many large requests are being received; nothing was recorded: try again later");
  }
  return readable();
}

Connection::Step Connection::poll_pending(const Wakeup& wakeup) {
  const bool may_have_body = body_->is_starved() && (wire_.may_read() || wire_.is_broken());
  is_due_ = is_due_ || may_have_body || Clock::now() >= due_at_;
  if (!is_due_ && !body_->is_starved()) return watch_client();
  if (!is_due_) return Await{What::readable, std::min(due_at_, wire_.receive_by())};
  const Lane lane = pending_->lane();
  if (!may_run(lane, wakeup)) return Await{.what = What::lane, .lane = lane};
  is_due_ = false;
  is_last_ = is_last_ || scope_.ending;
  std::optional<Answer> answer;
  try {
    answer = pending_->poll({.wake = wakeup.wake, .is_last = is_last_});
  } catch (const std::exception&) {
    answer = reply_to_exception();
  }
  if (answer) {
    static_cast<void>(place_->hold_body_bytes(0));
    take(*std::move(answer));
  } else {
    due_at_ = Clock::now() + pending_->patience();
  }
  return std::nullopt;
}

/// Reads ahead while a request waits, to notice that the client has left or the server stops.
Connection::Step Connection::watch_client() {
  if (is_last_) return Await{What::wake, due_at_};
  const bool has_room = wire_.buffered().size() < small_body_bytes_max;
  if (scope_.ending || (has_room && wire_.receive() == Wire::Arrival::closed)) {
    is_last_ = is_due_ = true;
    return std::nullopt;
  }
  if (has_room) return Await{What::readable, due_at_};
  return Await{What::wake, std::min(due_at_, Clock::now() + std::chrono::seconds(1))};
}

/// A client that watches has nothing more to say: whatever it sends is dropped.
Connection::Step Connection::feed_stream(const Wakeup& wakeup) {
  const bool has_left = wire_.receive() == Wire::Arrival::closed;
  wire_.take(wire_.buffered().size());
  if (!has_left) return produce(wakeup, Lane::update);
  phase_ = Phase::closing;
  return std::nullopt;
}

Connection::Step Connection::produce(const Wakeup& wakeup, Lane lane) {
  is_due_ = is_due_ || wire_.is_broken() || Clock::now() >= due_at_;
  if (!is_due_) return Await{phase_ == Phase::stream ? What::readable : What::wake, due_at_};
  if (has_had_turn_) return Await{What::next_turn};
  if (!may_run(lane, wakeup)) return Await{.what = What::lane, .lane = lane};
  has_had_turn_ = true;
  const bool is_last = wire_.is_broken();
  std::string out;
  Source::Next next = Source::Next::end;
  try {
    next = source_->produce(out, {.wake = wakeup.wake, .is_last = is_last});
  } catch (const std::exception& error) {
    // The status has been sent long ago; the client sees the end and comes back.
    scope_.report("event stream failed reason=" + in_quotes(error.what()));
  }
  wire_.send(out);
  is_due_ = next == Source::Next::more;
  due_at_ = Clock::now() + source_->patience();
  if (next == Source::Next::end || is_last) phase_ = Phase::closing;
  return std::nullopt;
}

/// Lingering lets the client read the last messages although it is still sending.
Connection::Step Connection::serve_websocket() {
  if (const Step next = websocket_->advance()) return next;
  websocket_.reset();
  lingers_ = true;
  phase_ = Phase::closing;
  return std::nullopt;
}

Connection::Step Connection::end_request() {
  if (wire_.is_broken()) return Await{What::end};
  body_.reset();
  head_ = {};
  searched_ = 0;
  is_due_ = is_last_ = false;
  wire_.begin_request();
  phase_ = Phase::head;
  // Other connections go first if this one has sent several requests at once.
  return wire_.buffered().empty() ? Step() : Await{What::next_turn};
}

/// The kernel soon discards what a closed socket has not sent, so a paused reader is waited for.
Connection::Step Connection::close() {
  wire_.say_goodbye();
  if (wire_.has_output()) return std::nullopt;
  if (wire_.is_broken() || !(lingers_ || wire_.awaits_reader())) return Await{What::end};
  wire_.begin_lingering();
  phase_ = Phase::lingering;
  return std::nullopt;
}

Connection::Step Connection::linger() {
  constexpr std::size_t bytes_max = std::size_t{512} << 20U;
  dropped_bytes_ += wire_.buffered().size();
  wire_.take(wire_.buffered().size());
  if (dropped_bytes_ >= bytes_max) return Await{What::end};
  const Wire::Arrival arrival = wire_.receive();
  if (arrival == Wire::Arrival::bytes) return std::nullopt;
  if (arrival == Wire::Arrival::slow && wire_.awaits_reader()) {
    wire_.begin_request();
    return std::nullopt;
  }
  return arrival == Wire::Arrival::none ? readable() : Await{What::end};
}

/// No event tells a blocked writer that the server is stopping, so it checks once a second.
Await Connection::writable() const {
  return {What::writable, std::min(wire_.send_by(), Clock::now() + std::chrono::seconds(1))};
}

/// Inside a catch block. Every trouble of a request ends here as a problem document.
Reply Connection::reply_to_exception() const {
  try {
    throw;
  } catch (const Refusal& refusal) {
    Reply reply = reply_to(refusal.problem);
    if (reply.status == 401) reply.fields = "WWW-Authenticate: Bearer\r\n";
    if (reply.status == 426) reply.fields = "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n";
    return reply;
  } catch (const std::exception& error) {
    scope_.report(failure(head_, error));
    return reply_to({.status = 500,
                     .code = "broken",
                     .detail = std::string("this is a fault of stepd's own: ") + error.what()});
  }
}

void Connection::take(Answer answer) {
  auto* const later = std::get_if<Later>(&answer);
  pending_ = later != nullptr ? std::move(later->pending) : nullptr;
  place_->set_waiting(later != nullptr);
  is_due_ = true;
  const bool wants_content = head_.method != "HEAD";
  if (later != nullptr) {
    phase_ = Phase::pending;
  } else if (auto* download = std::get_if<Download>(&answer)) {
    if (!wants_content) {
      return reply({.content_type = download->content_type, .is_endless = true}, true);
    }
    begin_source(std::move(download->source), fields_of(*download), Phase::download);
  } else if (auto* stream = std::get_if<Stream>(&answer)) {
    if (!wants_content) {
      return reply({.content_type = "text/event-stream", .is_endless = true}, true);
    }
    if (!place_->become_stream()) {
      refuse(503, "too_many_streams",
             "too many connections are open for another event stream: close one, try again later, "
             "or raise connections_max in the configuration");
    }
    // Without the second field, nginx holds events back until its buffer is full.
    begin_source(std::move(stream->source),
                 "Content-Type: text/event-stream\r\nX-Accel-Buffering: no\r\n", Phase::stream);
  } else {
    reply(std::get<Reply>(answer), true);
    if (wants_content) source_ = std::get<Reply>(answer).source;
    if (source_) phase_ = Phase::download;
  }
}

void Connection::begin_websocket(const Upgrade& upgrade, const Waker& wake) {
  if (scope_.ending) refuse(503, "ending", "the server is shutting down: connect again later");
  if (!place_->become_websocket()) return reply(scope_.too_many, false);
  wire_.send(upgrade.response);
  websocket_ = std::make_unique<WebSocket>(wire_, upgrade, wake);
  phase_ = Phase::websocket;
}

void Connection::begin_source(std::shared_ptr<Source> source, const std::string& fields,
                              Phase phase) {
  wire_.send("HTTP/1.1 200 OK\r\n" + date_field() + fields +
             "Cache-Control: no-store\r\nConnection: close\r\n\r\n");
  // A download that may pause takes the place of a stream, so that it cannot lock out requests.
  wire_.allow_pauses(!scope_.ending && (phase == Phase::stream || place_->become_stream()));
  source_ = std::move(source);
  phase_ = phase;
}

void Connection::reply(const Reply& reply, bool may_keep_alive) {
  if (body_) body_->let_go();
  const bool is_read = may_keep_alive && body_->finished();
  const bool keeps_alive =
      is_read && head_.keeps_alive && !scope_.ending && !reply.closes_connection && !reply.source;
  lingers_ = !keeps_alive && (!is_read || !wire_.buffered().empty());
  phase_ = keeps_alive ? Phase::replied : Phase::closing;

  std::string head;
  head.reserve(256);
  head += "HTTP/1.1 ";
  head += std::to_string(reply.status);
  head += ' ';
  head += phrase(reply.status);
  head += "\r\n";
  head += date_field();
  if (!reply.content_type.empty()) {
    head += "Content-Type: ";
    head += reply.content_type;
    head += "\r\n";
    const std::uint64_t bytes = reply.source ? reply.source_bytes : reply.body.size();
    if (!reply.is_endless) head += "Content-Length: " + std::to_string(bytes) + "\r\n";
  }
  head += "Cache-Control: no-store\r\n";
  head += reply.fields;
  head += keeps_alive ? "\r\n" : "Connection: close\r\n\r\n";
  wire_.send(head);
  if (head_.method != "HEAD" && !reply.source) wire_.send(reply.body);
}

/// Made anew each second.
const std::string& Connection::date_field() {
  const auto now = std::chrono::floor<std::chrono::seconds>(scope_.handler.now());
  if (date_field_.empty() || now != dated_) {
    date_field_ = "Date: " + to_http_date(now) + "\r\n";
    dated_ = now;
  }
  return date_field_;
}

}  // namespace stepd::http
