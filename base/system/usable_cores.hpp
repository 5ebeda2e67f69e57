#pragma once

#include <cstddef>
#include <filesystem>

namespace stepd::plugin {

/// Returns how many cores this process may use, by its affinity and the CPU quotas of its control
/// groups. A part of a core counts as one. `/proc` and `/sys` are read below `root`.
[[nodiscard]] std::size_t usable_cores(const std::filesystem::path& root = "/");

}  // namespace stepd::plugin
