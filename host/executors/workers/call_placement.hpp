#pragma once

#include <cstdint>

#include "host/executors/workers/call_preparer.hpp"
#include "host/executors/workers/session.hpp"

/// Chooses the session of a pool that gets a call.
namespace stepd::workers {

[[nodiscard]] inline Slots& slots_for(const engine::CallRequest& request, Session& session) {
  return request.uses_turn_slot ? session.turns : session.steps;
}

/// Says whether the session must not get the call, whatever room it has (U20, U21).
[[nodiscard]] bool is_barred(const Session& session, const engine::CallRequest& request);

/// Identifies the session to a function that it may have in its cache (U9).
[[nodiscard]] std::uint64_t worker_of(const Session& session);

/// Returns the least loaded session that may take the call, or null.
[[nodiscard]] Session* session_for(const PreparedCall& call, const Pools& pools);

}  // namespace stepd::workers
