#pragma once

#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// Runs a private daemon and the project's workers until a stop signal arrives or the daemon ends.
[[nodiscard]] ExitCode develop(const RunDev& dev, Output& output);

}  // namespace stepd::stepctl
