#pragma once

#include "host/engine/engine.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

/// Tells a new engine of the queues and limits on record.
inline void read_queues_and_limits(storage::Reader& reader, engine::EngineSettings& settings) {
  settings.queues_and_limits = reader.definitions_of_kind(engine::DefinitionKind::queue);
  for (auto& limit : reader.definitions_of_kind(engine::DefinitionKind::limit)) {
    settings.queues_and_limits.push_back(std::move(limit));
  }
  // Waiters may be from before the clock was set back, even if no semaphore is due.
  settings.has_due_semaphores = reader.next_admission() || !settings.queues_and_limits.empty();
}

}  // namespace stepd::runtime
