#pragma once

#include <string>
#include <string_view>
#include <variant>

namespace stepd::http {

/// The address at which clients reach stepd through a proxy. All fields are empty if there is none.
struct PublicUrl {
  std::string origin{};  // It has the form that a browser sends: "https://example.org".
  std::string host{};    // It has no port. An IPv6 address has brackets.
  std::string prefix{};  // It is empty, or a path without a final slash: "/stepd".

  /// Says whether the value of a Host header names this host. The port is not compared, because
  /// proxies differ in whether they pass it on.
  [[nodiscard]] bool is_named_by(std::string_view authority) const;
};

[[nodiscard]] inline std::string to_text(const PublicUrl& url) { return url.origin + url.prefix; }

/// Returns the URL, or a message that says what is wrong and what to write.
[[nodiscard]] std::variant<PublicUrl, std::string> parse_public_url(std::string_view text);

}  // namespace stepd::http
