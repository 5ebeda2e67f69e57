#pragma once

#include "host/executors/workers/session.hpp"
#include "model/catalogue.hpp"

namespace stepd::workers {

/// Returns true if the pool's state or age has changed. A pool that was vacant takes the age of its
/// new workers, so a release that is deployed again is the youngest.
bool refresh(Pool& pool);

/// Removes each type that another pool serves, and returns true if there was one. Its description
/// would otherwise apply again while that other pool is absent (U2). `pool` has no sessions.
bool drop_replaced_types(Pool& pool, const engine::Catalogue& catalogue);

/// Brings the members of the pool's types up to date, and says whether they have changed.
[[nodiscard]] bool refresh_members(Pool& pool);

/// Returns the health that the worker's other sessions in the pool have, or else a new one.
[[nodiscard]] std::shared_ptr<WorkerHealth> health_in(const Pool& pool, engine::WorkerKey worker);

}  // namespace stepd::workers
