#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/core/schedule/schedule.hpp"
#include "host/core/schedule/scheduled_job.hpp"

/// What a schedule does at a given time (S1, K4). These are functions of their arguments.
namespace stepd::schedule {

/// Jobs are added to one commit until their encoded definitions have this size.
inline constexpr std::size_t bytes_per_commit = std::size_t{16} << 20U;

struct FiringPlan {
  std::vector<Firing> firings{};   // the oldest first
  std::uint64_t missed = 0;        // instants before them that are dropped
  std::optional<TimePoint> due{};  // not after `now` if `firings_max` has cut the list
};

/// The instants from `progress.due` up to `now`, under the schedule's `catch_up`. A due time that a
/// wrong clock has left in the future is computed again. `firings_max` is at least 1.
[[nodiscard]] FiringPlan plan_firings(const Schedule& schedule,
                                      const engine::ScheduleProgress& progress, TimePoint now,
                                      std::size_t firings_max);

/// When the job of an instant starts, by the schedule's `jitter`. It is before the next instant,
/// and the same on every host (K6).
[[nodiscard]] TimePoint jittered(const engine::DefinitionKey& key, const Schedule& schedule,
                                 TimePoint instant);

/// Returns what the idempotency keys of a firing are made of. After a restore they are the same
/// only if the work is (A6, A11).
[[nodiscard]] std::string cause_of_firing(const Schedule& schedule,
                                          const engine::JobDefinition& job,
                                          const engine::SubmitKey& key);

/// Says whether this host would have stored another due time or last firing. If so, a firing may be
/// repeated, or lost without being counted (K3).
[[nodiscard]] bool has_other_zone_rules(const engine::StoredDefinition& row);

/// The event that carries out the plan for a stored schedule. Absent: the row needs no change. An
/// instant whose job is invalid stays due, and sets `progress.error`. Instants beyond
/// `firings_max` or `bytes_per_commit` stay due. `uncovered_since` is the `previous_run_at` of the
/// last firing if its job has never started, and otherwise empty.
[[nodiscard]] std::optional<engine::FiringAsked> fire(const engine::StoredDefinition& row,
                                                      TimePoint now, const JobContext& context,
                                                      std::size_t firings_max = 100,
                                                      std::string_view uncovered_since = {});

}  // namespace stepd::schedule
