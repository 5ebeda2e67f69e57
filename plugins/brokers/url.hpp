#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace brokers {

/// SCHEME://USER@HOST:PORT/PATH?socket=/PATH&ssl_ca=/FILE, in parts; empty or 0: not said.
struct Url {
  std::string scheme;
  std::string user;
  std::string host;
  std::uint16_t port = 0;
  std::string path;    // without the slash before it
  std::string socket;  // on this machine
  std::string ssl_ca;  // who signs the server's certificate

  /// Throws std::invalid_argument, also for a password: that is kept elsewhere.
  [[nodiscard]] static Url from(std::string_view text);
};

/// Replaces each %20 with its byte (RFC 3986, section 2.1). Throws std::invalid_argument.
[[nodiscard]] std::string percent_decoded(std::string_view text);

}  // namespace brokers
