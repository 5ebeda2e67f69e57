#pragma once

#include <Poco/URI.h>

#include <stdexcept>
#include <string>
#include <string_view>

#include "base/encoding/url.hpp"

namespace http {

using stepd::text::percent_encoded;

/// What a request is sent to.
struct Url {
  Poco::URI parsed;    // http or https, with a host
  std::string target;  // path and query, as they are sent
};

/// Why a text is none, for people.
struct BadUrl : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// Throws BadUrl.
[[nodiscard]] Url url_of(const std::string& text);

/// Resolves a reference, such as a Location, and keeps its escapes (RFC 3986, 5.2). Throws BadUrl.
[[nodiscard]] Url resolved_url(const Url& base, const std::string& reference);

/// Returns "https://example.org:8443", without a default port (RFC 6454, 6.2).
[[nodiscard]] std::string origin_of(const Poco::URI& url);

}  // namespace http
