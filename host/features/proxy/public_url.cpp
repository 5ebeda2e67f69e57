#include "host/features/proxy/public_url.hpp"

#include <Poco/String.h>

#include <charconv>
#include <cstdint>
#include <optional>
#include <system_error>

#include "base/http/head.hpp"
#include "base/network/address_range.hpp"

namespace stepd::http {
namespace {

/// These characters need no escaping in a URL, a header, JSON or HTML (RFC 3986, 2.3).
bool is_unreserved(std::string_view text) {
  constexpr std::string_view allowed =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~";
  return !text.empty() && text.find_first_not_of(allowed) == std::string_view::npos;
}

std::string_view without_port(std::string_view authority) {
  return authority.ends_with(']') ? authority : authority.substr(0, authority.rfind(':'));
}

bool is_host(std::string_view host) {
  if (!host.starts_with('[') || !host.ends_with(']')) return is_unreserved(host);
  return network::parse_ip_address(host.substr(1, host.size() - 2)).has_value();
}

std::optional<std::uint16_t> parse_port(std::string_view digits) {
  const char* const end = digits.data() + digits.size();
  std::uint16_t port = 0;
  const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), port);
  if (read.ec != std::errc() || read.ptr != end || port == 0) return std::nullopt;
  return port;
}

/// Returns an empty text if the prefix can be used.
std::string prefix_fault(std::string_view prefix) {
  for (std::string_view rest = prefix; !rest.empty();) {
    const std::string_view segment = rest.substr(1, rest.find('/', 1) - 1);
    if (!is_unreserved(segment) || segment == "." || segment == "..") {
      return "has the bad path prefix " + std::string(prefix) +
             ": between its slashes, write names of letters, digits and - . _ ~";
    }
    const bool is_first = rest.size() == prefix.size();
    if (is_first && (segment == "v1" || segment == "metrics")) {
      return "has a path prefix that begins like stepd's own routes, with /" +
             std::string(segment) + ": choose another one, such as /stepd";
    }
    rest.remove_prefix(segment.size() + 1);
  }
  return {};
}

}  // namespace

bool PublicUrl::is_named_by(std::string_view authority) const {
  return !host.empty() && same_name(without_port(authority), host);
}

std::variant<PublicUrl, std::string> parse_public_url(std::string_view text) {
  const std::string example = ": write a URL such as \"https://example.org/stepd\"";
  const bool has_tls = text.starts_with("https://");
  if (!has_tls && !text.starts_with("http://")) {
    return "must begin with https:// or http://" + example;
  }
  if (text.find_first_of("@?#") != std::string_view::npos) {
    return "must have no user name, query or fragment" + example;
  }
  const std::string scheme = has_tls ? "https://" : "http://";
  text.remove_prefix(scheme.size());
  if (text.ends_with('/')) text.remove_suffix(1);
  const std::string_view authority = text.substr(0, text.find('/'));
  const std::string_view host = without_port(authority);
  if (!is_host(host)) return "has no valid host" + example;

  PublicUrl url{.host = Poco::toLower(std::string(host)),
                .prefix = std::string(text.substr(authority.size()))};
  url.origin = scheme + url.host;
  if (host.size() != authority.size()) {
    const auto port = parse_port(authority.substr(host.size() + 1));
    if (!port) return std::string("has a bad port: write a number from 1 to 65535");
    if (*port != (has_tls ? 443 : 80)) url.origin += ":" + std::to_string(*port);
  }
  if (std::string fault = prefix_fault(url.prefix); !fault.empty()) return fault;
  return url;
}

}  // namespace stepd::http
