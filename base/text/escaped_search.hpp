#pragma once

#include <string>
#include <string_view>

namespace stepd::text {

/// What to look for, which must not be empty, and what to put in its place.
struct EscapedReplacement {
  std::string_view sought{};
  std::string_view by{};
};

/// Replaces each occurrence, whichever of its characters are escaped as in a URL, in JSON or in
/// Python's `repr` of a string or of bytes, and however often the result was escaped again.
[[nodiscard]] std::string with_escaped_replaced(std::string_view text, EscapedReplacement wanted);

}  // namespace stepd::text
