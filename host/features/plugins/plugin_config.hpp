#pragma once

#include <string>
#include <vector>

#include "host/config/config.hpp"

namespace stepd::daemon {

/// Replaces the plugins that run in the daemon's process. The id "*" stands for all.
void take_in_process(Config& config, const std::vector<std::string>& ids);

/// The tables of plugins that are not there: "process.bank".
[[nodiscard]] std::vector<std::string> unclaimed(const Config& config,
                                                 const std::vector<plugin::PluginLine>& plugins);

}  // namespace stepd::daemon
