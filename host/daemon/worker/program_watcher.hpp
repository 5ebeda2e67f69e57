#pragma once

#include <filesystem>

#include "base/system/file_descriptor.hpp"

namespace stepd::daemon {

/// Forks a process that kills the plugins' programs as soon as the returned descriptor is closed,
/// which even `kill -9` does (U14). `record` is the file of a ProcessRecord. Call it before threads
/// start. Throws std::system_error.
[[nodiscard]] plugin::FileDescriptor start_program_watcher(const std::filesystem::path& record);

}  // namespace stepd::daemon
