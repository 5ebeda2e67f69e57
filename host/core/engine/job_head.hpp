#pragma once

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/builds.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/worker_steps.hpp"

/// A job's head says what a list shows of the job, when it is due, and what it waits for on disk.
namespace stepd::engine {

/// Returns the head of the job as it is now. `is_held` is `CallTable::is_held`.
[[nodiscard]] JobHead head_of(const ActiveJob& active, bool is_held,
                              const WorkerSteps& worker_steps, const Builds& builds,
                              const HostContext& host);

/// Heads are not rewritten for steps, but for what an operator looks for in a list.
[[nodiscard]] bool needs_to_be_seen(const ActiveJob& active, const JobHead& head);

}  // namespace stepd::engine
