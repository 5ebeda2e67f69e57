#pragma once

#include "host/config/config.hpp"
#include "storage/store.hpp"
#include "storage/survey.hpp"

/// The previous release reads the same sources and outboxes after a downgrade, from the same place.
namespace stepd::daemon {

/// Throws std::runtime_error unless the configuration states what this release finds out itself.
void require_stated_sources(const Config& config, storage::Reader& reader,
                            const storage::Installation& installation);

/// Has the plugin `rabbitmq` save the positions of streams at their brokers (M36). Throws
/// std::runtime_error.
void hand_back_positions(const Config& config, storage::Reader& reader);

}  // namespace stepd::daemon
