#pragma once

#include <vector>

#include "host/config/config.hpp"

namespace stepd::daemon {

/// What would keep the daemon from starting though its configuration reads well: folders, files and
/// addresses as this process finds them. Leaves no trace. What a stepd uses that runs on the same
/// state folder is no obstacle to the one that takes its place. `is_moved`: the original of a
/// copied state folder is idle for good.
[[nodiscard]] std::vector<ConfigProblem> obstacles(const Config& config, bool is_moved = false);

}  // namespace stepd::daemon
