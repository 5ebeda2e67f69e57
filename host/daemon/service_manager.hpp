#pragma once

#include <string_view>

namespace stepd::daemon {

/// Sends a message of sd_notify(3), such as "READY=1", if `NOTIFY_SOCKET` is set. A failure is
/// logged.
void notify_service_manager(std::string_view message);

}  // namespace stepd::daemon
