#pragma once

#include <charconv>
#include <optional>
#include <string_view>

#include "base/cel/value.hpp"

namespace stepd::expression {

/// Absent unless the whole text is an integer in the type's range.
template <typename Integer>
[[nodiscard]] std::optional<Integer> parse_integer(std::string_view text, int base = 10) {
  Integer number = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (error != std::errc() || stop != end) return std::nullopt;
  return number;
}

/// The nearest double. Absent unless the whole text is a number, and if it is too large.
[[nodiscard]] std::optional<double> parse_double(std::string_view text);

/// The value of a JSON number: an int, else a uint, if it has only digits, and otherwise a double.
/// A whole number is never rounded: it becomes an integer, or Type::oversized beyond 64 bits.
[[nodiscard]] Value json_number(std::string_view json);

}  // namespace stepd::expression
