#pragma once

#include <filesystem>
#include <string>

#include "host/config/config.hpp"

/// Where the daemon listens, and whom it lets in: the tables [tls], [dtm] and [audit].
namespace stepd::daemon {

class TomlReader;

/// Paths are relative to `base`.
void read_doors(TomlReader& at, Config& config, const std::filesystem::path& base);

/// Notes what the door would say of addresses, token and certificate, without listening. Leaves
/// `token_file` empty where none is in use.
void check_doors(LoadedConfig& loaded);

/// As a file would say it that could be read again.
[[nodiscard]] std::string door_tables(const Config& config);

}  // namespace stepd::daemon
