#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <string_view>
#include <vector>

#include "tests/support/chance.hpp"

namespace stepd::fuzz {

/// Each fuzzer defines this function. An exception that escapes from it is a failure.
void check_input(std::string_view input);

/// Aborts unless the property holds, so that libFuzzer saves the input.
inline void require(bool holds, const char* property) {
  if (holds) return;
  static_cast<void>(std::fprintf(stderr, "this property does not hold: %s\n", property));
  std::abort();
}

using Pieces = std::vector<std::string_view>;

/// Splits the bytes as a network might. The same bytes always give the same pieces.
[[nodiscard]] inline Pieces split(std::string_view bytes) {
  tests::Chance chance(std::hash<std::string_view>{}(bytes));
  Pieces pieces;
  while (!bytes.empty()) {
    const std::size_t size = chance.coin() ? 1 : 1 + chance.below(1 + bytes.size() / 4);
    pieces.push_back(bytes.substr(0, size));
    bytes.remove_prefix(size);
  }
  return pieces;
}

}  // namespace stepd::fuzz
