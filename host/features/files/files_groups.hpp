#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "host/config/config.hpp"

/// The key `files_groups` opens a tenant's files folder to the workers of another user (J22).
namespace stepd::daemon {

/// Takes a name or a number, because a container's group often has only a number.
[[nodiscard]] std::optional<gid_t> group_number(const std::string& name);

/// Creates the folder of each such tenant, and gives it an access control list for stepd's user and
/// the group, which all new content inherits whatever the umask. Throws std::runtime_error.
void open_files_to_groups(const Config& config);

}  // namespace stepd::daemon
