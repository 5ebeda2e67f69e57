#pragma once

#include "host/config/config.hpp"

namespace stepd::daemon {

/// Lets the previous release run on the store, and prints the result (D17). A dry run changes
/// nothing, and also works while hosts run. Throws std::runtime_error with the remedy if the store
/// cannot be handed back, and has then changed nothing.
void downgrade(const Config& config, bool is_dry_run);

}  // namespace stepd::daemon
