#include "plugins/http/url.hpp"

#include <Poco/Exception.h>

#include <algorithm>
#include <filesystem>
#include <string_view>

namespace http {
namespace {

/// The path and query as they were given, since Poco::URI would decode an encoded slash or
/// ampersand and not encode it again; what cannot stand in a request line is encoded (RFC 3986, 2).
[[nodiscard]] std::string target_of(const std::string& url) {
  constexpr std::string_view never = "\"<>\\^`{|}";
  const auto path = url.find_first_of("/?#", url.find("://") + 3);
  const std::string given = url.substr(std::min(path, url.size()));
  const std::string target = percent_encoded(given.substr(0, given.find('#')), never);
  return target.starts_with('/') ? target : "/" + target;
}

}  // namespace

Url url_of(const std::string& text) {
  Poco::URI parsed;
  try {
    parsed = Poco::URI{text};
  } catch (const Poco::Exception& error) {
    throw BadUrl{error.displayText()};
  }
  if (parsed.getScheme() != "http" && parsed.getScheme() != "https") {
    throw BadUrl{"must begin with http:// or https://"};
  }
  if (parsed.getHost().empty()) throw BadUrl{"names no host"};
  // The resolver would stop at a zero byte, and a line break would end the Host header.
  if (std::ranges::any_of(parsed.getHost(), [](unsigned char byte) { return byte <= ' '; })) {
    throw BadUrl{"must not have a space or control character in its host"};
  }
  if (!parsed.getUserInfo().empty()) {
    throw BadUrl{"must not hold a password; send an Authorization header"};
  }
  return {std::move(parsed), target_of(text)};
}

// libcurl's URL functions change the case of escapes, which would invalidate a signed address.
Url resolved_url(const Url& base, const std::string& reference) {
  if (reference.find(':') < reference.find_first_of("/?#")) return url_of(reference);
  if (reference.starts_with("//")) return url_of(base.parsed.getScheme() + ":" + reference);
  if (reference.empty() || reference.starts_with('#')) return base;
  const auto own = reference.substr(0, reference.find_first_of("?#"));
  std::filesystem::path path = base.target.substr(0, base.target.find('?'));
  if (!own.empty()) path.replace_filename(own);
  if (path.native().find("/.") != std::string::npos) path = path.lexically_normal();
  return url_of(origin_of(base.parsed) + path.native() + reference.substr(own.size()));
}

std::string origin_of(const Poco::URI& url) { return url.getScheme() + "://" + url.getAuthority(); }

}  // namespace http
