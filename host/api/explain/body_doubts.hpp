#pragma once

#include <vector>

#include "host/api/api.hpp"
#include "host/rules/why.hpp"

namespace stepd::http {

/// Returns the doubts (C8) and unseen events (E12) in the job's bodies. It reads the last 100
/// bodies that have rolled back, and 100 undos or skipped bodies, among at most 6,400 jobs.
[[nodiscard]] std::vector<engine::Reason> doubts_of_bodies(storage::Reader& reader,
                                                           const engine::JobState& job);

/// Returns reasons for the events (E12) that a running, skipped or resolved function has not read,
/// and for those that a rollback has not returned.
[[nodiscard]] std::vector<engine::Reason> unseen_events_of(storage::Reader& reader,
                                                           const engine::JobState& job);

}  // namespace stepd::http
