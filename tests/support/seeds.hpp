#pragma once

#include <cstdint>
#include <cstdlib>
#include <string>

namespace stepd::tests {

/// The seeds of a random test.
struct Seeds {
  std::uint64_t first = 1;
  std::uint64_t count = 1;

  /// STEPD_SEED selects one other seed, or the first of STEPD_SEEDS.
  [[nodiscard]] Seeds unless_overridden() const {
    Seeds seeds = *this;
    // NOLINTBEGIN(concurrency-mt-unsafe): nothing changes the environment
    if (const char* text = std::getenv("STEPD_SEED")) seeds = {std::stoull(text), 1};
    if (const char* text = std::getenv("STEPD_SEEDS")) seeds.count = std::stoull(text);
    // NOLINTEND(concurrency-mt-unsafe)
    return seeds;
  }
};

/// Only the default seeds must reach every situation. Others may miss one by chance.
[[nodiscard]] inline bool uses_default_seeds() {
  return std::getenv("STEPD_SEED") == nullptr;  // NOLINT(concurrency-mt-unsafe)
}

}  // namespace stepd::tests
