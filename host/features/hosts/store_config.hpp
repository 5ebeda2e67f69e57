#pragma once

#include <filesystem>
#include <string>
#include <string_view>

#include "host/config/config.hpp"

/// The table [store], `--store` and `--host-name`. No message quotes a password.
namespace stepd::daemon {

class TomlReader;

void read_store(TomlReader& at, StoreConfig& store, const std::filesystem::path& base);
/// Returns the configuration with the URL that `url_file` holds now (X11).
[[nodiscard]] Config with_current_login(Config config);

/// Applies the command line, reads `url_file` and gives the host its default name.
void complete_store(LoadedConfig& loaded, const Overrides& overrides);

/// What is wrong with a store's URL, and the remedy; empty: nothing.
[[nodiscard]] std::string fault_of_store_url(const std::string& url);
/// Of a URL that has no fault.
[[nodiscard]] std::string without_password(std::string_view url);

/// As a file would say it, but without the password; empty for SQLite.
[[nodiscard]] std::string store_table(const StoreConfig& store);

/// Of the settings on which the hosts of one store must agree: limits, retry policies,
/// audit, and the names and grants of databases, brokers and secrets. Paths, addresses and
/// passwords may differ. Comparable between hosts of one version.
[[nodiscard]] std::string shared_settings_hash(const Config& config);

}  // namespace stepd::daemon
