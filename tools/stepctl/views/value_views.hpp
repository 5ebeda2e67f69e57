#pragma once

#include "tools/stepctl/views/views.hpp"

/// Shows a job's large values, those that a workflow function has set, and the jobs that it has
/// submitted.
namespace stepd::stepctl {

/// Returns a line such as `month = 3`.
[[nodiscard]] std::string named_value_text(const json::key_value_pair& value);

/// Returns the `json_line` of a summary, with a text such as `<list of 40, 12 MiB>` for each part.
[[nodiscard]] std::string summary_line(const api::Json& summary);
/// Lists the parts in the summary of a job, and says how to fetch one.
void print_parts(const Session& session, const api::Job& job);

void add_values(Table& table, const api::Job& job);
void add_submitted_jobs(Table& table, const api::Job& job);

[[nodiscard]] ExitCode view_value(const Session& session, const Answered& answered);

}  // namespace stepd::stepctl
