#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/executors/workers/workers.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

[[nodiscard]] std::string_view worker_state_name(workers::WorkerState state);

/// Returns the workers of all hosts, by name.
[[nodiscard]] std::vector<workers::WorkerLine> listed_workers(const Scope& scope);

/// Returns the calls of all hosts that may be running out of reach.
[[nodiscard]] workers::SilentCalls silent_calls(const Scope& scope);

/// A worker that is out of reach, and for whose calls jobs wait.
struct AwaitedWorker {
  std::string name{};
  std::size_t calls = 0;
  engine::TimePoint since = engine::TimePoint::max();
  engine::TimePoint until{};  // The last of its calls is lost then.
};

/// Returns them by name.
[[nodiscard]] std::vector<AwaitedWorker> awaited_workers(const workers::SilentCalls& calls);

/// Returns the step types for which the worker keeps failing and is spared (U21).
[[nodiscard]] std::vector<std::string> resting_types(const engine::Catalogue& catalogue,
                                                     const workers::WorkerLine& line);

/// One pool, summed over all hosts.
struct PoolFigures {
  engine::ModuleHash pool{};
  std::string build_label{};
  bool is_serving = false;
  engine::TimePoint since{};
  std::size_t workers = 0;  // This and `slots` count only the workers that take calls.
  std::size_t slots = 0;
  std::size_t calls = 0;
  std::vector<std::string> step_types{};
  std::vector<std::string> labels{};
};

/// Returns the pools of the catalogue, the youngest first.
[[nodiscard]] std::vector<PoolFigures> pool_figures(const engine::Catalogue& catalogue,
                                                    const std::vector<workers::WorkerLine>& lines);

/// The jobs of all tenants that wait for one step type and label, for one reason.
struct BacklogFigures {
  std::string type{};
  std::string label{};           // It is empty if any worker may run them.
  std::string_view waits_for{};  // It is "slot", "worker", "type", "build" or "quota".
  std::uint64_t jobs = 0;
  std::optional<engine::TimePoint> oldest_created_at{};  // Only jobs on disk count for this.
  std::optional<engine::JobId> oldest_job{};             // That job has this id.
};

/// Counts the jobs on disk, and the ready steps of workers' types among this host's `loads`. The
/// largest backlog comes first. Throws StoreError.
[[nodiscard]] std::vector<BacklogFigures> backlog_figures(
    const Scope& scope, const std::vector<runtime::StepLoad>& loads);

/// Leaves out the jobs that wait for their tenants' quotas, whose backlog has no type (Q12).
[[nodiscard]] std::vector<BacklogFigures> of_step_types(std::vector<BacklogFigures> backlogs);

}  // namespace stepd::http
