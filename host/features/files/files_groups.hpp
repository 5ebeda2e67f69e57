#pragma once

#include <string>

#include "host/config/config.hpp"
#include "host/config/toml_reader.hpp"

/// The key `files_groups` opens a tenant's files folder to the workers of another user (J22).
namespace stepd::daemon {

/// Call it after `files` has been read.
void read_files_groups(TomlReader& at, Config& config);
/// Returns the key's line for `--print-config`, or an empty text.
[[nodiscard]] std::string files_groups_line(const Config& config);

/// Creates the folder of each such tenant, and gives it an access control list for stepd's user and
/// the group, which all new content inherits whatever the umask. Throws std::runtime_error.
void open_files_to_groups(const Config& config);

}  // namespace stepd::daemon
