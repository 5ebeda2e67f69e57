#pragma once

#include <algorithm>
#include <string_view>

namespace stepd::engine {

/// What can stand in a path or a log line as it is: the name of a tenant, a step, a token.
[[nodiscard]] inline bool is_word(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](char letter) {
    return (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z') ||
           (letter >= '0' && letter <= '9') || letter == '_' || letter == '-' || letter == '.';
  });
}

[[nodiscard]] inline bool is_printable(std::string_view text) {
  return std::ranges::none_of(text, [](char letter) {
    const auto byte = static_cast<unsigned char>(letter);
    return byte < 0x20U || byte == 0x7fU;
  });
}

}  // namespace stepd::engine
