#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace stepd::text {

/// Returns two lower-case digits for each byte: "7f454c46".
[[nodiscard]] std::string hexadecimal(std::string_view bytes);
[[nodiscard]] std::string hexadecimal(std::span<const unsigned char> bytes);

/// Returns nothing unless the text consists of pairs of digits, in either case.
[[nodiscard]] std::optional<std::string> from_hexadecimal(std::string_view digits);

}  // namespace stepd::text
