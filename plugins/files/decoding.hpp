#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

/// Turns bytes into text for files, HTTP and SMS. Nothing here guesses an encoding.
namespace files {

struct Encoding {
  std::string name;
  std::size_t mark_bytes = 0;  // The text begins after so many bytes.
};

/// Returns the encoding of the byte order mark, or else the stated one, or else UTF-8.
[[nodiscard]] Encoding encoding_of(std::string_view start, std::string_view stated);

struct Decoded {
  std::string text;            // This is UTF-8.
  std::size_t bytes_used = 0;  // The next byte begins an invalid or incomplete character.
};

/// Decodes the longest valid prefix. Returns nothing if iconv does not know the encoding.
[[nodiscard]] std::optional<Decoded> decode(std::string bytes, const std::string& encoding);

/// Returns nothing unless all the bytes are text in the encoding that `encoding_of` gives.
[[nodiscard]] std::optional<std::string> whole_text(std::string_view bytes,
                                                    std::string_view stated);

}  // namespace files
