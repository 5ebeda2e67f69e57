#pragma once

#include <vector>

#include "host/core/rules/why.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// Returns the notices of the newest 100 bodies that have any (O4). A settled job is also searched
/// for unseen events (E12) and for the doubts of older releases (C8): in the last 100
/// bodies that have rolled back, and 100 undos or skipped bodies, among at most 6,400 jobs.
[[nodiscard]] std::vector<engine::Reason> doubts_of_bodies(storage::Reader& reader,
                                                           const engine::JobState& job);

/// Returns reasons for the events (E12) that a running, skipped or resolved function has not read,
/// and for those that a rollback has not returned.
[[nodiscard]] std::vector<engine::Reason> unseen_events_of(storage::Reader& reader,
                                                           const engine::JobState& job);

}  // namespace stepd::http
