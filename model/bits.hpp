#pragma once

#include <cstdint>
#include <string>

namespace stepd::engine {

/// Spreads every bit over all others; the finaliser of MurmurHash3.
[[nodiscard]] constexpr std::uint64_t spread(std::uint64_t bits) {
  bits = (bits ^ (bits >> 33U)) * 0xff51afd7ed558ccdULL;
  bits = (bits ^ (bits >> 33U)) * 0xc4ceb9fe1a85ec53ULL;
  return bits ^ (bits >> 33U);
}

/// Sixteen hexadecimal digits.
inline void append_digits(std::string& text, std::uint64_t bits) {
  for (int shift = 60; shift >= 0; shift -= 4) text += "0123456789abcdef"[(bits >> shift) & 15U];
}

}  // namespace stepd::engine
