#pragma once

#include "host/config/config.hpp"

namespace stepd::daemon {

class TokenFreeListeners;

/// Puts each plugin's rule into the environment, where plugins in this process and in their own
/// find it. Call it before other threads read the environment.
void export_egress_rules(const Config& config, const TokenFreeListeners& listeners);

}  // namespace stepd::daemon
