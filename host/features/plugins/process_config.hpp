#pragma once

#include <filesystem>
#include <string>

#include "host/config/config.hpp"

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

inline constexpr std::string_view size_form = "a size with a unit, such as 512MB or 2GB";
/// Returns bytes. The units are powers of 1024, as in the workers' `--memory-max`.
[[nodiscard]] std::optional<std::uint64_t> parse_size(std::string_view size);

}  // namespace stepd::daemon
