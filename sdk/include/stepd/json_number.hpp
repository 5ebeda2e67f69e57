#pragma once

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <locale>
#include <optional>
#include <sstream>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>
#include <system_error>
#include <version>

/// Numbers between JSON and C++, so that none changes on the way. Boost.JSON reads some fractions
/// one bit off and writes 12.5 as 1.25E1.
namespace stepd::detail {

/// The double nearest to a JSON number; nothing beyond the range of one.
[[nodiscard]] std::optional<double> double_in(std::string_view number);

/// The digits of a JSON number that is whole, however it is written: 5.0 and 0.5e1 are 5. Empty
/// when it is none.
[[nodiscard]] std::string whole_digits(std::string_view number);

/// The shortest text that reads back as the same double, as people write it: 12.5, 100000.0, and
/// with an exponent only what would be long otherwise. What is not finite is as Boost.JSON has it:
/// no host takes an infinity.
void append_double(std::string& to, double value);

#if STEPD_DEFINITIONS

STEPD_INLINE std::optional<double> double_in(std::string_view number) {
  double value = 0;
#ifdef __cpp_lib_to_chars
  const auto read = std::from_chars(number.data(), number.data() + number.size(), value);
  if (read.ec != std::errc{}) return std::nullopt;
#else
  std::istringstream stream{std::string(number)};
  stream.imbue(std::locale::classic());
  if (!(stream >> value)) return std::nullopt;
#endif
  return value;
}

STEPD_INLINE std::string whole_digits(std::string_view number) {
  if (number.find_first_not_of("-0") == std::string_view::npos) return "0";
  const std::size_t mark = std::min(number.find_first_of("eE"), number.size());
  std::string digits(number.substr(0, mark));
  std::string_view exponent = number.substr(std::min(mark + 1, number.size()));
  if (exponent.substr(0, 1) == "+") exponent.remove_prefix(1);
  int power = 0;  // Boost.JSON refuses what is beyond an int
  std::from_chars(exponent.data(), exponent.data() + exponent.size(), power);
  if (const std::size_t point = digits.find('.'); point != std::string::npos) {
    power -= static_cast<int>(digits.size() - point - 1);
    digits.erase(point, 1);
  }
  if (digits.find_first_not_of("-0") == std::string::npos) return "0";
  for (; power < 0 && digits.back() == '0'; ++power) digits.pop_back();
  if (power < 0) return {};
  constexpr int digits_max = 20;  // of 64 bits; a few more are as much beyond as many
  return digits.append(static_cast<std::size_t>(std::min(power, digits_max)), '0');
}

STEPD_INLINE void append_double(std::string& to, double value) {
  if (!std::isfinite(value)) {
    to += std::isnan(value) ? "null" : value > 0 ? "1e99999" : "-1e99999";
    return;
  }
  const double size = std::abs(value);
  const bool plain = size == 0 || (size >= 1e-6 && size < 1e15);
  std::array<char, 64> digits{};
  const auto written =
      std::to_chars(digits.data(), digits.data() + digits.size(), value,
                    plain ? std::chars_format::fixed : std::chars_format::scientific);
  const std::string_view text(digits.data(), static_cast<std::size_t>(written.ptr - digits.data()));
  to += text;
  // Without it the number would be read back as a whole one.
  if (plain && text.find('.') == std::string_view::npos) to += ".0";
}

#endif

}  // namespace stepd::detail
