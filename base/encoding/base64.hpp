#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace stepd::text {

/// Returns one line with padding (RFC 4648, section 4).
[[nodiscard]] std::string base64(std::string_view bytes);
[[nodiscard]] std::string base64(std::span<const unsigned char> bytes);

/// Says what a decoder demands of the equals signs at the end.
enum class Base64Padding : std::uint8_t {
  required,
  optional,  // The padding is either complete or absent.
  ignored    // Any number of signs is accepted, and so is a last digit that completes no byte.
};

/// Returns nothing if the text is not base64. White space is refused.
[[nodiscard]] std::optional<std::string> from_base64(std::string_view text, Base64Padding padding);

/// Like `from_base64`, but skips line breaks.
[[nodiscard]] std::optional<std::string> from_base64_lines(std::string text, Base64Padding padding);

}  // namespace stepd::text
