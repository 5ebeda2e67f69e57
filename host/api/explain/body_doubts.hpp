#pragma once

#include <vector>

#include "host/api/api.hpp"
#include "host/rules/why.hpp"

namespace stepd::http {

/// Returns the reasons of steps that were compensated in doubt (C8) in those bodies of the job that
/// have rolled back, and in their undos. It looks at the last 100 jobs below this one.
[[nodiscard]] std::vector<engine::Reason> doubts_of_bodies(storage::Reader& reader,
                                                           const engine::JobState& job);

/// Returns a reason for each function that an operator has skipped or resolved before it got an
/// event that one of its operations had taken (E12).
[[nodiscard]] std::vector<engine::Reason> unseen_events_of(storage::Reader& reader,
                                                           const engine::JobState& job);

}  // namespace stepd::http
