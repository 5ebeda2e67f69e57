#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace stepd::text {

/// The length of the character at the front (RFC 3629), in bytes; 0: there is no well-formed one.
[[nodiscard]] std::size_t character_bytes(std::string_view text);

/// How many bytes from the start are well-formed UTF-8; all of them in good text.
[[nodiscard]] std::size_t utf8_prefix(std::string_view text);

/// Others' words for people, fit to be stored: what is not UTF-8 becomes U+FFFD, and what is beyond
/// the limit is cut off behind a whole character and marked with "…".
[[nodiscard]] std::string readable(std::string_view text, std::size_t bytes_max);

/// The text without the byte-order mark that some editors put before it.
[[nodiscard]] std::string_view without_mark(std::string_view text);

/// Whether a file that begins so is UTF-16, as Windows PowerShell's `>` writes it.
[[nodiscard]] bool is_utf16(std::string_view beginning);

/// The text with the characters that turn the direction of others, such as U+202E, written as
/// JSON escapes: a terminal that heeds them would show what is not there.
[[nodiscard]] std::string without_turns(std::string_view text);

}  // namespace stepd::text
