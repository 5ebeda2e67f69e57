#pragma once

#include <string>

#include "host/config/config.hpp"

namespace stepd::daemon {

class TomlReader;

/// Reads `[quotas]` and `[quotas.tenants.NAME]`. The table `[limits]` must have been read.
void read_quotas(TomlReader& at, Config& config);

/// Returns the tables as they could be read again, or nothing if no quota is set.
[[nodiscard]] std::string quota_tables(const engine::Quotas& quotas);

}  // namespace stepd::daemon
