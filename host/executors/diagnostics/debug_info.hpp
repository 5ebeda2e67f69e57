#pragma once

#include "host/executors/plugin_process/crash/stack_trace.hpp"

namespace stepd::diagnostics {

/// Adds what the binaries' symbols and DWARF say to each frame, and a frame for each inlined
/// function. Separate debug files are found by build id under /usr/lib/debug.
[[nodiscard]] contained::StackTrace resolve_frames(const contained::StackTrace& trace);

}  // namespace stepd::diagnostics
