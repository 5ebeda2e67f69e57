#pragma once

#include <boost/json/object.hpp>
#include <filesystem>
#include <vector>

#include "host/config/config.hpp"
#include "host/features/connectors/connection_usage.hpp"

/// The tables [connection.NAME] describe the HTTP services that jobs may name (X90).
namespace stepd::daemon {

class TomlReader;

/// Paths are relative to `base`. `config.environment` must have been read.
void read_connections(TomlReader& at, Config& config, const std::filesystem::path& base);

/// Returns the tables by their names. Each lists under `hidden` the values that are secrets.
[[nodiscard]] boost::json::object connections_for_plugin(const Config& config);

/// Returns the table for printing, without the values that often are further keys.
[[nodiscard]] boost::json::object without_keys(boost::json::object table);

/// Returns a plugin's table for printing, without the credentials that it has in plain text.
[[nodiscard]] boost::json::object without_credentials(boost::json::object table);

[[nodiscard]] std::vector<http::ConnectionUsage> connection_usage(const Config& config,
                                                                  runtime::StepCounters& counters);

/// Returns the connections' secrets and private keys by their configuration keys.
[[nodiscard]] plugin::SecretPlaces connection_secrets(const Config& config);

}  // namespace stepd::daemon
