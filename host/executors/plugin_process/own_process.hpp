#pragma once

namespace stepd::contained {

/// In the process of a plugin, once, before it runs anything of the plugin's. Throws
/// std::system_error.
void mark_own_process();

/// False in a copy of that process which a step has forked. To ask the kernel each time would take
/// longer than many a call.
[[nodiscard]] bool is_own_process() noexcept;

}  // namespace stepd::contained
