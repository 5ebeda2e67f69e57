#pragma once

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/call_lanes.hpp"
#include "host/core/engine/host_context.hpp"

/// The calls that read a broker's source: their slots, and the last call on a host (M25, M26).
namespace stepd::engine {

/// Says whether stepd runs the job for a source in a broker's `receive` table.
[[nodiscard]] inline bool is_source(const JobState& job) {
  return job.definition->is_own && job.definition->steps.front().type.ends_with(".receive");
}

/// Says whether the job waits between two calls, and its plugin may hold unconfirmed messages.
[[nodiscard]] bool owes_last_call(const ActiveJob& active);

/// Returns whether the call has added a slot for itself.
bool complete_source_call(ActiveJob& active, CallRequest& request, ModuleHash last_build,
                          CallLanes& lanes, const HostContext& host);

}  // namespace stepd::engine
