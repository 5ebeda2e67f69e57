#pragma once

namespace stepd::daemon {

/// Makes each time zone that the system lacks load from those of a portable installation. The
/// system's zones come first, because they get updates. Call this before starting any thread.
void fall_back_to_bundled_zones();

}  // namespace stepd::daemon
