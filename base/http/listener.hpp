#pragma once

#include <Poco/Net/ServerSocket.h>
#include <Poco/Net/StreamSocket.h>

#include <cstdint>
#include <filesystem>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

namespace stepd::http {

/// An address that cannot be listened on, and why.
struct ListenError : std::runtime_error {
  explicit ListenError(const std::string& message, bool by_another = false)
      : std::runtime_error(message), is_taken(by_another) {}
  bool is_taken;  // another process listens there
};

/// Where to listen: `unix:PATH`, `tcp:HOST:PORT` or `tls:HOST:PORT`.
struct ListenAddress {
  std::filesystem::path path{};  // unix; else empty
  std::string host{};            // tcp and tls: an IP address
  std::uint16_t port = 0;        // likewise; 0: any free one
  bool has_tls = false;
  [[nodiscard]] bool is_loopback() const { return host == "127.0.0.1" || host == "::1"; }
  [[nodiscard]] bool is_unix() const { return !path.empty(); }
};

/// Whether an address is one where tokens are shown: those leave the machine by TLS alone (X4).
/// With `proxied_tokens` any address may be plain, and the handler admits only proxies there (X51).
enum class Carries : std::uint8_t { tokens, proxied_tokens, no_tokens };

/// Throws ListenError.
[[nodiscard]] ListenAddress parse_listen_address(std::string_view text, Carries carries);

/// Throws the ListenError that a Listener would and leaves no trace. The folder of a unix socket,
/// which that makes, is not looked at.
void try_listen_address(const ListenAddress& address);

/// Binds a TCP address without listening. While the socket is open, the kernel assigns its port to
/// no other, but a Listener can take it. Throws ListenError.
[[nodiscard]] Poco::Net::ServerSocket hold_port(const ListenAddress& address);

/// A socket that connections come in at. The file of a unix socket lives as long as it does, in a
/// folder that was there or is made for its owner alone; the file itself is its owner's alone.
class Listener {
 public:
  /// Throws ListenError.
  explicit Listener(const ListenAddress& address);
  ~Listener();
  Listener(const Listener&) = delete;
  Listener& operator=(const Listener&) = delete;

  /// What a client connects to, in the form it was parsed from; with the port it got.
  [[nodiscard]] const std::string& text() const { return text_; }
  [[nodiscard]] std::optional<std::uint16_t> port() const { return port_; }
  [[nodiscard]] int descriptor() const { return socket_.impl()->sockfd(); }

  /// Waits for a connection until `stop` is readable: then there is none. Throws Poco::Exception
  /// when it cannot be taken in (no descriptors, say).
  [[nodiscard]] std::optional<Poco::Net::StreamSocket> accept(int stop);

 private:
  void listen_on_path();
  void listen_on_port(const ListenAddress& address);

  std::filesystem::path path_;
  std::optional<std::uint16_t> port_;
  std::string text_;
  Poco::Net::ServerSocket socket_;
};

}  // namespace stepd::http
