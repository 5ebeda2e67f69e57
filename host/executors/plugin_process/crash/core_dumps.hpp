#pragma once

#include <filesystem>
#include <string>

namespace stepd::contained {

/// Returns the command that opens the core dump of a crashed process, or else says where the dump
/// has gone. `folder` is the one that the process made for it, and `status` is from waitpid.
[[nodiscard]] std::string describe_core_dump(const std::filesystem::path& folder, int status,
                                             const std::string& program);

/// Removes all but the three newest folders of a plugin's dumps, so that a plugin that keeps
/// crashing does not fill the disk.
void remove_old_core_dumps(const std::filesystem::path& plugin_folder);

}  // namespace stepd::contained
