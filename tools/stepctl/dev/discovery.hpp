#pragma once

#include <filesystem>

#include "tools/stepctl/client/client.hpp"

namespace stepd::stepctl {

/// Returns the daemon of `stepctl dev` for the current folder or one above it, if it belongs to
/// this user and no daemon runs at the default address. Otherwise it returns the default.
[[nodiscard]] Address or_project_daemon(Address by_default);

/// Lets `or_project_daemon` find a daemon whose state folder is elsewhere. It does nothing if the
/// project's folder is read-only.
void link_project_daemon(const std::filesystem::path& project, const Address& daemon);

}  // namespace stepd::stepctl
