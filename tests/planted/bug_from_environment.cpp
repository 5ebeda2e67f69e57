#include <algorithm>
#include <chrono>
#include <cstdlib>

#include "model/call_silence.hpp"
#include "model/enumerators.hpp"
#include "tests/planted/planted_bug.hpp"

namespace stepd::engine {
namespace {

/// Makes a daemon with the bug that STEPD_PLANTED_BUG names, and with its assertions on.
[[gnu::constructor]] void plant_bug_from_environment() {
  const char* name = std::getenv("STEPD_PLANTED_BUG");  // NOLINT(concurrency-mt-unsafe)
  const auto& names = enumerators<PlantedBug>;
  const auto* found = std::ranges::find(names, name != nullptr ? name : "");
  if (found == names.end()) std::abort();
  planted_bug = static_cast<PlantedBug>(found - names.begin());
  asserts_beside_planted_bug = true;
}

}  // namespace

/// This replaces the daemon's hour, for which no test can wait.
Duration call_silence_max() { return std::chrono::seconds(3); }

}  // namespace stepd::engine
