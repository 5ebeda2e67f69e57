#pragma once

#include <filesystem>
#include <string>

#include "base/system/file_descriptor.hpp"

namespace stepd::contained {

/// The program that plugins run in, which is installed with the daemon.
[[nodiscard]] std::filesystem::path plugin_program(const std::filesystem::path& daemon);

/// Kept open for as long as processes of it are started: a later version that is installed
/// meanwhile would not understand this host. Throws std::system_error.
[[nodiscard]] plugin::FileDescriptor open_program(const std::string& path);

}  // namespace stepd::contained
