#pragma once

#include <filesystem>
#include <string>

#include "host/daemon/config.hpp"

/// The tables [process] and [process.ID]: what the process of a plugin may use and reach.
namespace stepd::daemon {

class TomlReader;

/// The limits of all, and tables of those that differ, which begin with the limits of all. Paths
/// are relative to `base`.
void read_processes(TomlReader& at, Config& config, const std::filesystem::path& base);

/// Notes the plugins that are to be fenced in and to run in the daemon's process, which has none.
void check_fences(LoadedConfig& loaded);

/// As a file would say it that could be read again.
[[nodiscard]] std::string process_tables(const Config& config);

}  // namespace stepd::daemon
