#pragma once

#include <string>

#include "host/core/runtime/host.hpp"

namespace stepd::workers {

/// Asks for a turn of a waiting function whose last turn ran in this pool, so that its worker can
/// report a bug (H4). It reads the store, does nothing if that fails, and may run on any thread.
void wake_function(runtime::Host& host, engine::JobId job, const std::string& step,
                   engine::ModuleHash pool);

}  // namespace stepd::workers
