#pragma once

#include <time.h>

#include <chrono>
#include <optional>

namespace stepd::plugin {

/// What this thread has had of a processor since it began.
[[nodiscard]] std::chrono::microseconds cpu_of_this_thread() noexcept;

/// The same by a clock of another thread of this process; nothing when there is no such thread.
[[nodiscard]] std::optional<std::chrono::microseconds> cpu_of(clockid_t clock) noexcept;

}  // namespace stepd::plugin
