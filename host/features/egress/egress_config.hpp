#pragma once

#include <string>

#include "host/config/config.hpp"

namespace stepd::daemon {

class TomlReader;
class TokenFreeListeners;

/// Reads the table `[egress]` and the tables of plugins within it.
void read_egress(TomlReader& at, Config& config);

/// Returns those tables as TOML, or nothing if there are none.
[[nodiscard]] std::string egress_tables(const Config& config);

/// Puts each plugin's rule into the environment, where plugins in this process and in their own
/// find it. Call it before other threads read the environment.
void export_egress_rules(const Config& config, const TokenFreeListeners& listeners);

}  // namespace stepd::daemon
