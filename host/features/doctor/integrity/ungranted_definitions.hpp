#pragma once

#include <string>
#include <vector>

#include "model/plugin_grants.hpp"
#include "storage/store.hpp"

namespace stepd::daemon {

struct UngrantedDefinition {
  engine::DefinitionKey key;
  std::string refusal;
};

/// Returns the stored workflows, schedules and subscriptions that name a command, a server or a
/// signing key which their tenant may not use (X36).
[[nodiscard]] std::vector<UngrantedDefinition> ungranted_definitions(storage::Reader& reader,
                                                                     const engine::Grants& grants);

}  // namespace stepd::daemon
