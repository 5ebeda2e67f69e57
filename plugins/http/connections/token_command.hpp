#pragma once

#include "plugins/http/connections/connection_settings.hpp"
#include "plugins/http/connections/token_cache.hpp"
#include "plugins/http/exchange.hpp"
#include "plugins/http/retry_after.hpp"

namespace http {

/// Runs the connection's command, which prints a token, alone or in JSON with its expiry. For the
/// login `aws` it prints keys, and the grant's token is a credentials file. A refusal quotes
/// nothing that the command prints. Throws LoginFailed if it runs out of time, and ExchangeFailed
/// if it is stopped.
[[nodiscard]] Grant run_token_command(const ConnectionSettings& settings, const Bounds& bounds,
                                      Instant now);

}  // namespace http
