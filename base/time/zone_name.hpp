#pragma once

#include <cstddef>
#include <string_view>

namespace stepd::text {

/// Each part of an IANA name begins with a capital, unlike `localtime`, `right/…` and `file:…`,
/// which the time library would also load.
[[nodiscard]] inline bool is_zone_name(std::string_view name) {
  constexpr std::size_t bytes_max = 64;
  bool begins_part = true;
  for (const char letter : name) {
    const bool is_capital = letter >= 'A' && letter <= 'Z';
    const bool is_inner = (letter >= 'a' && letter <= 'z') || (letter >= '0' && letter <= '9') ||
                          std::string_view("_+-/").find(letter) != std::string_view::npos;
    if (!is_capital && (begins_part || !is_inner)) return false;
    begins_part = letter == '/';
  }
  return !begins_part && name.size() <= bytes_max;
}

}  // namespace stepd::text
