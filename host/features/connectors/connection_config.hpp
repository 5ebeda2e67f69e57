#pragma once

#include <boost/json/object.hpp>
#include <vector>

#include "host/config/config.hpp"
#include "host/features/connectors/connection_usage.hpp"

/// The tables [connection.NAME] describe the HTTP services that jobs may name (X90).
namespace stepd::daemon {

/// Returns the tables by their names. Each lists under `hidden` the values that are secrets.
[[nodiscard]] boost::json::object connections_for_plugin(const Config& config);

/// Returns a plugin's table for printing, without the credentials that it has in plain text.
[[nodiscard]] boost::json::object without_credentials(boost::json::object table);

[[nodiscard]] std::vector<http::ConnectionUsage> connection_usage(const Config& config,
                                                                  runtime::StepCounters& counters);

/// Returns the connections' secrets and private keys by their configuration keys.
[[nodiscard]] plugin::SecretPlaces connection_secrets(const Config& config);

}  // namespace stepd::daemon
