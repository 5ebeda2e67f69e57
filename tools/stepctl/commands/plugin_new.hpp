#pragma once

#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// Writes a project of a plugin into a new folder of its name.
[[nodiscard]] ExitCode write_project(const NewPlugin& plugin, bool json, Output& output);
/// Does the same for a Python, Node.js or Go application.
[[nodiscard]] ExitCode write_project(const NewApplication& application, bool json, Output& output);

}  // namespace stepd::stepctl
