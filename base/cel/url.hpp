#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace stepd::expression {

/// The host of an absolute URL (RFC 3986) in lower case, without user, port or IPv6 brackets.
[[nodiscard]] std::optional<std::string> url_host(std::string_view url);

}  // namespace stepd::expression
