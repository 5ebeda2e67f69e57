#pragma once

namespace stepd::daemon {

/// The kernel's timer cannot kill the first process of a container (N4, U14). Such a process
/// therefore forks, and this returns in the child. The parent passes signals on, reaps orphans, and
/// exits with the child's status. Call it before any thread starts. Throws std::system_error.
void continue_under_init();

}  // namespace stepd::daemon
