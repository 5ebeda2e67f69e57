#pragma once

#include "tools/stepctl/views/views.hpp"

/// Shows the values that a workflow function has set, and the jobs that it has submitted.
namespace stepd::stepctl {

/// Returns a line such as `month = 3`.
[[nodiscard]] std::string named_value_text(const json::key_value_pair& value);

void add_values(Table& table, const api::Job& job);
void add_submitted_jobs(Table& table, const api::Job& job);

[[nodiscard]] ExitCode view_value(const Session& session, const Answered& answered);

}  // namespace stepd::stepctl
