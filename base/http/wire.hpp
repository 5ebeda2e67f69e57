#pragma once

#include <Poco/Net/StreamSocket.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/http/tls_line.hpp"

namespace stepd::http {

/// How long a client may take.
struct Patience {
  std::chrono::milliseconds idle = std::chrono::seconds(10);     // without a byte either way
  std::chrono::milliseconds request = std::chrono::seconds(30);  // waiting for one request in all
  // To take a reply in, for each MiB of it that is begun.
  std::chrono::milliseconds reply = std::chrono::seconds(30);
  // The reader of a download or an event stream may take this long for each piece (X47).
  std::chrono::milliseconds pause = std::chrono::hours(1);
};

/// The bytes of one client, buffered both ways. Nothing blocks. One thread at a time.
class Wire {
 public:
  using Clock = std::chrono::steady_clock;

  Wire(const Poco::Net::StreamSocket& socket, Patience patience, std::optional<TlsLine> tls)
      : socket_(socket), patience_(patience), tls_(std::move(tls)) {}

  /// Allows one more read from the socket, so that a fast client cannot keep a thread.
  void allow_read() { may_read_ = true; }
  [[nodiscard]] bool may_read() const { return may_read_; }

  /// `slow`: it kept us waiting too long, in one go or over the whole request.
  enum class Arrival : std::uint8_t { bytes, none, closed, slow };
  /// Takes in what has arrived, of which TLS may keep all to itself; views into the buffer are void
  /// afterwards. After `none`, call it again when the socket is readable or at `receive_by`.
  [[nodiscard]] Arrival receive();
  [[nodiscard]] Clock::time_point receive_by() const;
  [[nodiscard]] std::string_view buffered() const {
    return std::string_view(buffer_).substr(begin_);
  }
  void take(std::size_t bytes) { begin_ += bytes; }
  /// Another request begins: its waiting is counted anew. Views into the buffer are void.
  void begin_request();

  /// Queues the bytes for `flush`.
  void send(std::string_view bytes);
  [[nodiscard]] bool has_output() const { return !out_.empty(); }
  /// False: call it again when the socket is writable or at `send_by`.
  [[nodiscard]] bool flush();
  [[nodiscard]] Clock::time_point send_by() const;
  /// The client is gone, or takes its reply in too slowly. Further output is dropped.
  [[nodiscard]] bool is_broken() const { return is_broken_; }

  /// While pauses are allowed, `Patience::pause` replaces the other limits on output.
  void allow_pauses(bool is_allowed) { may_pause_ = is_allowed; }
  /// The kernel holds unsent output for a reader that may still pause.
  [[nodiscard]] bool awaits_reader() const;

  /// Queues the last output; by that a client over TLS knows that nothing was cut off.
  void say_goodbye();

  /// Lets the client read the last reply before the connection goes away under it: what it still
  /// sends can be received for a short while.
  void begin_lingering();

 private:
  [[nodiscard]] int descriptor() const;
  [[nodiscard]] Arrival wait(bool has_tried);
  [[nodiscard]] bool take_in(std::string_view bytes);
  void drop_output();

  Poco::Net::StreamSocket socket_;
  Patience patience_;
  std::optional<TlsLine> tls_;

  std::string buffer_;
  std::size_t begin_ = 0;
  Clock::duration waited_{};
  std::optional<Clock::time_point> waiting_since_;
  bool may_read_ = true;
  bool has_more_ = false;  // the last read left bytes in the socket
  bool is_closed_ = false;

  std::string out_;
  std::size_t sent_ = 0;
  std::optional<Clock::time_point> whole_by_;  // set once the output has had to wait
  Clock::time_point progress_by_{};
  Clock::time_point paused_at_{};  // when the output began to wait, or the lingering began
  bool may_pause_ = false;
  bool is_lingering_ = false;
  bool is_broken_ = false;
};

}  // namespace stepd::http
