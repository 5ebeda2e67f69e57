#pragma once

#include "tools/stepctl/client/job_fields.hpp"
#include "tools/stepctl/commands/commands.hpp"

namespace stepd::stepctl {

/// Returns whether a crash rolled the job back. A compensation clears its step's error, so only
/// the journal has the stack trace then.
[[nodiscard]] bool was_ended_by_crash(const api::Job& job);

/// Prints each distinct stack trace and sanitizer report in the errors of a job and its bodies.
/// `rows` is the job's journal, and may be empty.
void print_crashes(const Session& session, const api::Job& job, const api::Tree& tree,
                   const std::vector<api::Row>& rows);

}  // namespace stepd::stepctl
