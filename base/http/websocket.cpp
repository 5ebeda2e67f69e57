#include "base/http/websocket.hpp"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <vector>

#include "base/encoding/base64.hpp"

namespace stepd::http {
namespace {

std::string accept_value_for(std::string_view key) {
  const std::string text = std::string(key) + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  EVP_Digest(text.data(), text.size(), digest.data(), nullptr, EVP_sha1(), nullptr);
  return text::base64(digest);
}

}  // namespace

std::string accept_websocket(const Head& head) {
  if (head.method != "GET" || !head.lists("Upgrade", "websocket") ||
      !head.lists("Connection", "upgrade")) {
    refuse(400, "websocket_needed",
           std::string(head.path) +
               " is a WebSocket: use a WebSocket client, and let any proxy pass on the headers "
               "Upgrade and Connection");
  }
  if (head.field("Sec-WebSocket-Version") != "13") {
    refuse(426, "bad_handshake", "the header Sec-WebSocket-Version must be 13");
  }
  const std::string_view key = head.field("Sec-WebSocket-Key").value_or("");
  if (key.size() != 24 || !key.ends_with("==")) {
    refuse(400, "bad_handshake", "the header Sec-WebSocket-Key must be 16 bytes in base64");
  }
  if (head.chunked || head.length != 0) {
    refuse(400, "bad_handshake", "a request that opens a WebSocket must have no body");
  }
  return "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
         "Sec-WebSocket-Accept: " +
         accept_value_for(key) + "\r\n\r\n";
}

void WebSocketSender::send(std::string message) {
  {
    const std::scoped_lock lock(mutex_);
    if (is_closed_) return;
    bytes_ += message.size();
    queue_.push_back(std::move(message));
    is_closed_ = bytes_ > bytes_max_;
    if (is_closed_) queue_.clear();
    if (!std::exchange(is_idle_, false) && !is_closed_) return;
  }
  wake_();
}

void WebSocketSender::send_at_once(std::string message) {
  constexpr std::size_t short_bytes_max = 8192;
  std::unique_lock lock(mutex_);
  if (!is_idle_ || is_closed_ || message.size() > std::min(short_bytes_max, bytes_max_)) {
    lock.unlock();
    return send(std::move(message));
  }
  std::string frame;
  append_frame(frame, Opcode::text, message);
  wire_.send(frame);
  if (wire_.flush() && !wire_.is_broken()) return;
  is_idle_ = false;
  lock.unlock();
  wake_();
}

void WebSocketSender::end_idling() {
  const std::scoped_lock lock(mutex_);
  is_idle_ = false;
}

void WebSocketSender::close() {
  {
    const std::scoped_lock lock(mutex_);
    if (std::exchange(is_closed_, true)) return;
  }
  wake_();
}

std::string WebSocketSender::take_frames() {
  constexpr std::size_t batch_bytes = std::size_t{256} << 10U;
  std::vector<std::string> batch;
  {
    const std::scoped_lock lock(mutex_);
    is_idle_ = queue_.empty();
    const std::size_t before = bytes_;
    for (; !queue_.empty() && before - bytes_ < batch_bytes; queue_.pop_front()) {
      bytes_ -= queue_.front().size();
      batch.push_back(std::move(queue_.front()));
    }
  }
  std::string frames;
  for (const std::string& message : batch) append_frame(frames, Opcode::text, message);
  return frames;
}

bool WebSocketSender::is_closed() const {
  const std::scoped_lock lock(mutex_);
  return is_closed_;
}

void WebSocketSender::discard() {
  const std::scoped_lock lock(mutex_);
  is_closed_ = true;
  queue_.clear();
}

WebSocket::WebSocket(Wire& wire, const Upgrade& upgrade, const Waker& wake)
    : wire_(wire),
      reader_(upgrade.message_bytes_max),
      sender_(std::make_shared<WebSocketSender>(wire, wake, upgrade.queued_bytes_max)),
      receiver_(upgrade.connect(sender_)) {}

std::optional<Await> WebSocket::advance() {
  constexpr int writes_per_turn_max = 4;
  sender_->end_idling();
  read();
  for (int writes = 0; wire_.flush(); ++writes) {
    if (wire_.is_broken()) return Await{Await::What::end};
    // The socket is probably writable at once, but other connections and reading get their turn.
    if (writes == writes_per_turn_max) {
      return await_writable(Wire::Clock::now() + std::chrono::seconds(1));
    }
    const std::string output = next_output();
    if (output.empty() && !receiver_) return std::nullopt;
    if (output.empty()) {
      return Await{Await::What::readable, Wire::Clock::now() + std::chrono::hours(1)};
    }
    wire_.send(output);
  }
  return await_writable(wire_.send_by());
}

Await WebSocket::await_writable(Wire::Clock::time_point until) const {
  if (receiver_) return {Await::What::readable_or_writable, until};
  if (Wire::Clock::now() >= close_by_) return {Await::What::end};
  return {has_input_ended_ ? Await::What::writable : Await::What::readable_or_writable, close_by_};
}

void WebSocket::read() {
  has_input_ended_ = wire_.receive() == Wire::Arrival::closed;
  while (receiver_ && !sender_->is_closed()) {
    const FrameReader::Read next = reader_.read(wire_.buffered());
    wire_.take(next.taken);
    if (const auto* frame = std::get_if<Frame>(&next.found)) {
      handle(*frame);
    } else if (const auto* violation = std::get_if<FrameViolation>(&next.found)) {
      receiver_->violated(violation->reason);
      begin_closing(violation->code, violation->reason);
    } else {
      break;
    }
  }
  if (receiver_ && sender_->is_closed()) begin_closing(CloseCode::normal);
  if (receiver_ && has_input_ended_) begin_closing(CloseCode::going_away);
  if (!receiver_) wire_.take(wire_.buffered().size());
  wire_.begin_request();
}

void WebSocket::handle(const Frame& frame) {
  if (frame.opcode == Opcode::text) return receiver_->receive(frame.payload);
  if (frame.opcode == Opcode::close) return begin_closing(CloseCode::normal);
  if (frame.opcode != Opcode::ping) return;
  pong_.clear();
  append_frame(pong_, Opcode::pong, frame.payload);
}

void WebSocket::begin_closing(CloseCode code, std::string_view reason) {
  sender_->close();
  receiver_.reset();
  close_frame_ = close_frame(code, reason);
  close_by_ = Wire::Clock::now() + std::chrono::seconds(3);
}

std::string WebSocket::next_output() {
  if (!pong_.empty()) return std::exchange(pong_, {});
  std::string frames = sender_->take_frames();
  if (frames.empty()) frames.swap(close_frame_);
  return frames;
}

}  // namespace stepd::http
