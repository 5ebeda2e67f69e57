#pragma once

#include <string>

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/commands/commands.hpp"

/// A job is what was submitted, and it is described in the user's terms (B3).
namespace stepd::stepctl {

/// Leaves the bodies out of a list or a figure, unless it asks about them. Returns whether it has
/// done so.
bool leave_out_bodies(Asked& asked);

/// Says on stderr how to see the bodies, if some recent ones match the filter of `asked`.
void note_hidden_bodies(const Session& session, const Asked& asked);

/// Returns the `summary` of a job or an operation, as in "order=A-17 cents=4900".
[[nodiscard]] std::string summary_text(const api::Json& field);

/// Drops the code `exception` in front of a class, from a code or from an error's text.
[[nodiscard]] std::string without_exception_code(const std::string& error);

}  // namespace stepd::stepctl
