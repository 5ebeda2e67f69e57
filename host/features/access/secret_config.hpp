#pragma once

#include <filesystem>
#include <string>

#include "host/config/config.hpp"

/// The tables [secret.NAME]: where the secrets are that jobs and the tables of plugins name.
namespace stepd::daemon {

class TomlReader;

/// Paths are relative to `base`.
void read_secrets(TomlReader& at, Config& config, const std::filesystem::path& base);

/// Notes names of secrets that have no table.
void check_secrets(LoadedConfig& loaded);

/// As a file would say it that could be read again.
[[nodiscard]] std::string secret_tables(const Config& config);

}  // namespace stepd::daemon
