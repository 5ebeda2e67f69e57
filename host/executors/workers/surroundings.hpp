#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "host/core/cluster/log_line.hpp"
#include "host/core/runtime/call_secrets.hpp"
#include "host/core/runtime/live_host.hpp"
#include "host/core/runtime/work_floor.hpp"
#include "host/executors/workers/workers.hpp"

namespace stepd::workers {

/// The hub borrows these, and they outlive it.
struct Surroundings {
  runtime::LiveHost& host;
  runtime::AttemptSink& sink;
  const runtime::Clock& clock;
  runtime::StepCounters& counters;
  runtime::CallSecrets& secrets;
  std::function<void(const runtime::CallLogLine&)> log_call;
  runtime::JobLogs& job_logs;
  cluster::Log log;
};

/// Only a host that is `serving` begins sessions. One `without_lease` renews none (U6).
enum class HostState : std::uint8_t { starting, serving, draining, stopping, without_lease };

/// The hub may call these functions under its lock, so they must not wait for the store.
struct Settings {
  engine::Duration lease{};
  engine::Duration stop_grace{};
  engine::Limits limits{};
  runtime::CallBudgets budgets{};
  std::filesystem::path files{};  // This is the configured folder, or empty (J22).
  std::map<std::string, std::string> files_groups{};  // The keys are tenants.
  std::string host_name{};
  std::function<HostState()> host_state{};
  /// Gets the step types of all pools whenever they change.
  std::function<void(std::vector<engine::StepType>)> on_pools{};
  /// Gets the list of workers soon after a session changes, and every ten seconds. It is optional.
  std::function<void(const std::vector<WorkerLine>&)> on_lines{};
  /// Says whether another host would take over this one's jobs. It is optional.
  std::function<bool()> shares_work{};
  /// Asks other hosts for their jobs (U17). It is optional, is called outside the lock, and may
  /// throw StoreError.
  std::function<void(engine::JobsWanted)> ask_for_jobs{};
  /// Tells other hosts that a worker has left its last session (U24). It is optional.
  std::function<void(const engine::SessionLeft&)> on_session_left{};
};

}  // namespace stepd::workers
