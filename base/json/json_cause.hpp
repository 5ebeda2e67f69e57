#pragma once

#include <cstddef>
#include <functional>
#include <string_view>

namespace stepd::text {

inline constexpr std::string_view lone_backslash = "a backslash in a string is written \\\\";

using ByteTest = std::function<bool(char)>;

/// Says why the parser has refused the byte at `offset`, and what to write instead: "a colon is
/// missing", "JSON has no comments; remove them". The result is empty if no usual mistake fits.
/// `is_allowed` asks the parser whether it would accept another byte in that place, which shows
/// what the grammar expects there.
[[nodiscard]] std::string_view json_cause(std::string_view text, std::size_t offset,
                                          const ByteTest& is_allowed);

}  // namespace stepd::text
