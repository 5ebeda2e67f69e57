#pragma once

#include <vector>

#include "host/core/engine/engine.hpp"
#include "host/executors/workers/session.hpp"

/// How many calls workers can take (U3, U10, U11).
namespace stepd::workers {

/// Takes the message `capacity`. Throws BadMessage.
void set_capacity(Session& session, const Message& capacity);

/// Returns the pool's slots for steps, and those for turns if one of its workers has any.
[[nodiscard]] std::vector<engine::PoolSlots> slots_of(engine::ModuleHash build, const Pool& pool);

/// Notes the pool's working sessions. It must come before `slots_of`.
void update_roster(Pool& pool);

}  // namespace stepd::workers
