#pragma once

#include <cstdint>

#include "tests/limits/judge.hpp"

namespace stepd::limits_tests {

/// Some hundred random actions with faults, then calm until every job has settled. Adds what
/// occurred to `seen`. Throws Breach.
void play_random_story(std::uint64_t seed, bool on_sqlite, Tally& seen);

}  // namespace stepd::limits_tests
