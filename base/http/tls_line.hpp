#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

struct ssl_st;
struct ssl_ctx_st;

namespace stepd::http {

/// The server's side of one TLS connection, in memory: it never waits, so that a Wire's limits of
/// time hold for the handshake, too. One thread at a time.
class TlsLine {
 public:
  explicit TlsLine(ssl_ctx_st& context);

  /// All that these bytes of the client's complete. Nothing: it has ended, or speaks no TLS.
  [[nodiscard]] std::optional<std::string> opened(std::string_view bytes);
  /// False: the connection is not, or not any more, fit to carry anything.
  [[nodiscard]] bool seal(std::string_view plain);
  void say_goodbye();
  /// What any of these has left to be sent.
  [[nodiscard]] std::string to_send();

 private:
  std::unique_ptr<ssl_st, void (*)(ssl_st*)> ssl_;
  bool is_broken_ = false;
};

}  // namespace stepd::http
