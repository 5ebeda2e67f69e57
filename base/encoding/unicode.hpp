#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace stepd::text {

/// Says whether all the bytes are well-formed UTF-8 (RFC 3629).
[[nodiscard]] bool is_utf8(std::string_view bytes);

/// Appends a code point in UTF-8. The caller has checked that it is valid.
void append_utf8(std::string& to, std::uint32_t point);

/// Returns the longest start of at most so many bytes that cuts no character of UTF-8 in two.
[[nodiscard]] std::string_view whole_characters(std::string_view text, std::size_t bytes_max);

}  // namespace stepd::text
