#pragma once

#include <sys/types.h>

#include <optional>

#include "host/core/engine/engine.hpp"

namespace stepd::contained {

/// Returns the state of a thread of another process, if /proc shows it. Its CPU time mostly rises
/// in steps of 10 ms.
[[nodiscard]] std::optional<engine::CallsObserved::Thread> observe_thread(pid_t process,
                                                                          pid_t thread);

}  // namespace stepd::contained
