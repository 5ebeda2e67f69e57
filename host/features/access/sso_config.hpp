#pragma once

#include <filesystem>
#include <memory>
#include <string>

#include "host/config/config.hpp"
#include "host/features/access/sign_on.hpp"

/// These functions read, check and print the table `[sso]`.
namespace stepd::daemon {

class TomlReader;

/// The table `[proxy]` must have been read. The secret's path is relative to `base`.
void read_sso(TomlReader& table, Config& config, const std::filesystem::path& base);
/// Opens the secret's file, or notes why that is impossible.
void check_sso(LoadedConfig& loaded);
/// Returns null if single sign-on is off.
[[nodiscard]] std::shared_ptr<const access::SignOn> sign_on_of(const Config& config);
/// Returns the tables as TOML, or an empty text if single sign-on is off.
[[nodiscard]] std::string sso_tables(const access::SignOnSettings& sso);

}  // namespace stepd::daemon
