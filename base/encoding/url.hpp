#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::text {

/// Percent-encodes every byte but the unreserved characters (RFC 3986, section 2.3).
[[nodiscard]] std::string percent_encoded(std::string_view text);

/// Percent-encodes only the given marks, and the bytes that are not visible ASCII.
[[nodiscard]] std::string percent_encoded(std::string_view text, std::string_view marks);

/// Returns nothing if a percent sign lacks its two digits. All other bytes stand for themselves.
[[nodiscard]] std::optional<std::string> percent_decoded(std::string_view text);

/// Like `percent_decoded`, but a percent sign without two digits stands for itself too.
[[nodiscard]] std::string percent_decoded_leniently(std::string_view text);

struct QueryField {
  std::string_view name;
  std::optional<std::string_view> value;  // It is absent if the field has no equals sign.
};

/// Removes the first NAME=VALUE from a query or a form, and returns it still percent-encoded.
[[nodiscard]] QueryField take_query_field(std::string_view& query);

/// The parts of a URL, which together are its whole text. Each may be empty.
struct WebUrlParts {
  std::string_view scheme;     // It ends with "://".
  std::string_view user_info;  // It ends with "@".
  std::string_view server;     // HOST:PORT
  std::string_view rest;       // It begins with "/", "?" or "#".
};

/// Splits a URL around its authority (RFC 3986, section 3.2), and refuses nothing.
[[nodiscard]] WebUrlParts split_web_url(std::string_view url);

/// The parts of SCHEME://USER@HOST:PORT/PATH?NAME=VALUE&…, as views that are still percent-encoded.
struct UrlParts {
  std::string_view scheme;
  std::string_view user_info;
  std::string_view host;              // An IPv6 address is without its brackets.
  std::optional<std::uint16_t> port;  // It is 0 if none is given, and absent if it is invalid.
  std::string_view path;              // The first slash is left out.
  std::vector<std::pair<std::string_view, std::string_view>> options;
};

/// Splits the address of a database or a broker. Unlike a parser of RFC 3986, this accepts the
/// unencoded characters that people leave in passwords and file names, such as `@`, `#` and `[`.
[[nodiscard]] UrlParts split_url(std::string_view url);

}  // namespace stepd::text
