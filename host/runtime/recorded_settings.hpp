#pragma once

#include <utility>
#include <vector>

#include "host/engine/engine.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

[[nodiscard]] inline std::vector<engine::StoredDefinition> queues_and_limits(
    storage::Reader& reader) {
  auto rows = reader.definitions_of_kind(engine::DefinitionKind::queue);
  for (auto& limit : reader.definitions_of_kind(engine::DefinitionKind::limit)) {
    rows.push_back(std::move(limit));
  }
  return rows;
}

/// Tells a new engine of the queues and limits on record.
inline void read_queues_and_limits(storage::Reader& reader, engine::EngineSettings& settings) {
  settings.queues_and_limits = queues_and_limits(reader);
  // Waiters may be from before the clock was set back, even if no semaphore is due.
  settings.has_due_semaphores = reader.next_admission() || !settings.queues_and_limits.empty();
}

}  // namespace stepd::runtime
