#include "base/http/wire.hpp"

#include <Poco/Net/StreamSocketImpl.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

namespace stepd::http {
namespace {

constexpr std::size_t mebibyte = 1U << 20U;
constexpr std::size_t read_bytes_max = std::size_t{64} << 10U;

/// Thousands of connections may be idle, so they keep only small buffers.
void empty_out(std::string& buffer) {
  constexpr std::size_t kept_bytes_max = 4096;
  buffer.clear();
  if (buffer.capacity() > kept_bytes_max) buffer.shrink_to_fit();
}

bool would_block() { return errno == EAGAIN || errno == EINTR; }

}  // namespace

Wire::Arrival Wire::receive() {
  if (is_closed_ || is_broken_) return Arrival::closed;
  if (!std::exchange(may_read_, false)) return wait(false);
  std::array<char, read_bytes_max> bytes;  // NOLINT(cppcoreguidelines-pro-type-member-init)
  const auto received = ::recv(descriptor(), bytes.data(), bytes.size(), MSG_DONTWAIT);
  if (received < 0 && would_block()) return wait(true);
  is_closed_ = received <= 0 || !take_in({bytes.data(), static_cast<std::size_t>(received)});
  if (is_closed_) return Arrival::closed;
  has_more_ = static_cast<std::size_t>(received) == bytes.size() &&
              ::recv(descriptor(), bytes.data(), 1, MSG_DONTWAIT | MSG_PEEK) > 0;
  if (waiting_since_) waited_ += Clock::now() - *waiting_since_;
  waiting_since_.reset();
  return waited_ > patience_.request ? Arrival::slow : Arrival::bytes;
}

/// A client is slow only if the socket was found empty: the delay may be the server's.
Wire::Arrival Wire::wait(bool has_tried) {
  if (has_more_ && !has_tried) return Arrival::none;
  const Clock::time_point now = Clock::now();
  if (!waiting_since_) waiting_since_ = now;
  return has_tried && now - *waiting_since_ >= patience_.idle ? Arrival::slow : Arrival::none;
}

Wire::Clock::time_point Wire::receive_by() const {
  return (waiting_since_ ? *waiting_since_ : Clock::now()) + patience_.idle;
}

bool Wire::take_in(std::string_view bytes) {
  buffer_.erase(0, std::exchange(begin_, 0));
  if (!tls_) {
    buffer_ += bytes;
    return true;
  }
  const auto plain = tls_->opened(bytes);
  out_ += tls_->to_send();
  if (plain) buffer_ += *plain;
  return plain.has_value();
}

void Wire::begin_request() {
  waited_ = {};
  waiting_since_.reset();
  if (begin_ != buffer_.size()) return;
  begin_ = 0;
  empty_out(buffer_);
}

void Wire::send(std::string_view bytes) {
  if (is_broken_) return;
  if (!tls_) {
    out_ += bytes;
    return;
  }
  for (std::size_t at = 0; at < bytes.size(); at += mebibyte) {
    if (!tls_->seal(bytes.substr(at, mebibyte))) return drop_output();
    out_ += tls_->to_send();
  }
}

bool Wire::flush() {
  if (out_.empty()) return true;
  const auto sent =
      ::send(descriptor(), out_.data() + sent_, out_.size() - sent_, MSG_NOSIGNAL | MSG_DONTWAIT);
  if (sent < 0 && !would_block()) {
    drop_output();
    return true;
  }
  if (sent > 0) sent_ += static_cast<std::size_t>(sent);
  if (sent_ == out_.size()) {
    empty_out(out_);
    sent_ = 0;
    whole_by_.reset();
    return true;
  }
  const Clock::time_point now = Clock::now();
  if (sent > 0 || !whole_by_) progress_by_ = now + patience_.idle;
  const auto mebibytes_begun = static_cast<std::int64_t>(out_.size() / mebibyte + 1);
  if (!whole_by_) {
    whole_by_ = now + mebibytes_begun * patience_.reply;
    paused_at_ = now;
  }
  if (now < send_by()) return false;
  drop_output();
  return true;
}

Wire::Clock::time_point Wire::send_by() const {
  if (may_pause_) return paused_at_ + patience_.pause;
  return std::min(progress_by_, whole_by_.value_or(progress_by_));
}

/// The request fails on a unix socket, whose output survives its closing.
bool Wire::awaits_reader() const {
  if (!may_pause_ || (is_lingering_ && Clock::now() >= send_by())) return false;
  int unsent = 0;
  return ::ioctl(descriptor(), SIOCOUTQNSD, &unsent) == 0 && unsent > 0;
}

void Wire::drop_output() {
  is_broken_ = true;
  empty_out(out_);
}

void Wire::say_goodbye() {
  if (!tls_ || is_broken_) return;
  tls_->say_goodbye();
  out_ += tls_->to_send();
  tls_.reset();
}

void Wire::begin_lingering() {
  is_lingering_ = true;
  paused_at_ = Clock::now();
  ::shutdown(descriptor(), SHUT_WR);
  patience_.idle = std::min(patience_.idle, std::chrono::milliseconds(2000));
  begin_request();
}

int Wire::descriptor() const { return socket_.impl()->sockfd(); }

}  // namespace stepd::http
