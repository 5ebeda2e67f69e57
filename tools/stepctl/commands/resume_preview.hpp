#pragma once

#include "tools/stepctl/client/json_text.hpp"
#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// Prints what `job rerun --failed` would do with each job. It is refused if any job would be.
[[nodiscard]] ExitCode preview_resume(const Session& session, const ActOnJob& command);

/// Joins the `repeats` of a rerun or its plan. The text is empty if no effect stands.
[[nodiscard]] std::string repeated_effects(const json::object& answer);

}  // namespace stepd::stepctl
