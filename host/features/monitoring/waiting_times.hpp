#pragma once

#include <optional>
#include <vector>

#include "host/features/scope.hpp"
#include "host/features/workers/worker_figures.hpp"

/// Since when jobs that could run have been waiting (X61). A job that sleeps, backs off, is paused
/// or waits for an event does not count. The cost does not grow with the number of stored jobs.
namespace stepd::http {

/// Each is the present time if no job waits.
struct WaitingTimes {
  /// A job waits for a host or a worker to have room. Absent: the engine has not answered in time.
  std::optional<engine::TimePoint> for_slot{};
  /// No plugin, worker or step server runs the job's step.
  engine::TimePoint for_step_type{};
  /// The job's tenant is at its quota of calls.
  engine::TimePoint for_quota{};
};

/// Throws StoreError.
[[nodiscard]] WaitingTimes waiting_times(const Scope& scope, std::vector<BacklogFigures> backlogs);

}  // namespace stepd::http
