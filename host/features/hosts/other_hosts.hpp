#pragma once

#include <string>
#include <vector>

#include "host/executors/plugin_loader/registry_settings.hpp"
#include "storage/hosts.hpp"

namespace stepd::daemon {

/// The step types of the hosts that take jobs, but not of those that have run on this state folder
/// (`own_place`, see HostIdentity). What cannot be read is logged and left out.
[[nodiscard]] std::vector<plugin::OtherHost> other_hosts(storage::Hosts& hosts,
                                                         const std::string& own_place);

}  // namespace stepd::daemon
