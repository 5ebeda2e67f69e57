#pragma once

#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// Prints what `job rerun --failed` would do with each job. It is refused if any job would be.
[[nodiscard]] ExitCode preview_resume(const Session& session, const ActOnJob& command);

}  // namespace stepd::stepctl
