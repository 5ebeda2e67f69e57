#pragma once

#include <chrono>

#include "base/time/instant.hpp"

namespace stepd::stepctl {

/// Returns this machine's time. Times that are shown come from the daemon's answers instead.
[[nodiscard]] inline text::Instant wall_clock_time() {
  return std::chrono::floor<std::chrono::milliseconds>(std::chrono::system_clock::now());
}

}  // namespace stepd::stepctl
