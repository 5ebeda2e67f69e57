#pragma once

#include <filesystem>
#include <vector>

#include "tools/bench/measures.hpp"

namespace stepd::bench {

/// How long bare processes take that load one of these files each, all at once, from the start of
/// the first until the last has loaded its file: the floor of starting plugins.
[[nodiscard]] double seconds_to_load(const Plan& plan,
                                     const std::vector<std::filesystem::path>& files);

/// The start of a daemon with many plugins: when it sees them first, and when it knows them.
[[nodiscard]] std::vector<Figure> measure_starts(const Plan& plan);

}  // namespace stepd::bench
