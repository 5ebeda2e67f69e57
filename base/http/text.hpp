#pragma once

#include <string>
#include <string_view>

#include "base/time/instant.hpp"
#include "base/time/span.hpp"

namespace stepd::http {

using text::to_text;

/// As HTTP has it: "Sun, 06 Nov 1994 08:49:37 GMT".
[[nodiscard]] std::string to_http_date(text::Instant time);

/// As a field's value in a log line: in quotes, on one line.
[[nodiscard]] std::string in_quotes(std::string_view text);

}  // namespace stepd::http
