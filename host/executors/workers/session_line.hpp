#pragma once

#include "host/executors/workers/session.hpp"

namespace stepd::workers {

/// Describes a session for operators, without the name of its host.
[[nodiscard]] WorkerLine line_of(const Session& session, const Pool& pool, engine::Now now);

}  // namespace stepd::workers
