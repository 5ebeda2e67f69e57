#pragma once

#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// Returns the stepd beside this program, or else on the PATH. If there is none, it prints an
/// error.
[[nodiscard]] std::optional<std::string> find_stepd(Output& output);

/// Has the stepd beside this program, or else on the path, do the work in place of this process,
/// which comes back only when there is no stepd to do it.
[[nodiscard]] ExitCode do_here(const WorkHere& work, bool json, Output& output);

}  // namespace stepd::stepctl
