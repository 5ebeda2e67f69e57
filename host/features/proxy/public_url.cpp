#include "host/features/proxy/public_url.hpp"

#include <Poco/String.h>

#include "base/encoding/url.hpp"
#include "base/http/head.hpp"
#include "base/network/address_range.hpp"

namespace stepd::http {
namespace {

/// These characters need no escaping in a URL, a header, JSON or HTML (RFC 3986, 2.3).
bool is_unreserved(std::string_view text) {
  return !text.empty() && text::percent_encoded(text) == text;
}

std::string_view without_port(std::string_view authority) {
  return authority.ends_with(']') ? authority : authority.substr(0, authority.rfind(':'));
}

bool is_host(std::string_view host) {
  if (!host.starts_with('[') || !host.ends_with(']')) return is_unreserved(host);
  return network::parse_ip_address(host.substr(1, host.size() - 2)).has_value();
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
  auto [scheme, user_info, authority, prefix] = text::split_web_url(text);
  if (prefix.ends_with('/')) prefix.remove_suffix(1);
  const std::string_view host = without_port(authority);
  if (!is_host(host)) return "has no valid host" + example;

  PublicUrl url{.host = Poco::toLower(std::string(host)), .prefix = std::string(prefix)};
  url.origin = std::string(scheme) + url.host;
  if (host.size() != authority.size()) {
    const int port = text::split_url(text).port.value_or(0);
    if (port == 0) return std::string("has a bad port: write a number from 1 to 65535");
    if (port != (has_tls ? 443 : 80)) url.origin += ":" + std::to_string(port);
  }
  if (std::string fault = prefix_fault(url.prefix); !fault.empty()) return fault;
  return url;
}

}  // namespace stepd::http
