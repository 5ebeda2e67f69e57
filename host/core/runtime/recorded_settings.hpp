#pragma once

#include <utility>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

/// The schedules come last and without their content, which the engine does not need.
[[nodiscard]] inline std::vector<engine::StoredDefinition> queues_and_limits(
    storage::Reader& reader) {
  auto rows = reader.definitions_of_kind(engine::DefinitionKind::queue);
  for (auto& limit : reader.definitions_of_kind(engine::DefinitionKind::limit)) {
    rows.push_back(std::move(limit));
  }
  for (auto& schedule : reader.definitions_of_kind(engine::DefinitionKind::schedule)) {
    rows.push_back({.key = std::move(schedule.key), .paused = schedule.paused});
  }
  return rows;
}

/// Tells a new engine of the queues and limits on record.
inline void read_queues_and_limits(storage::Reader& reader, engine::EngineSettings& settings) {
  settings.queues_and_limits = queues_and_limits(reader);
  const auto& rows = settings.queues_and_limits;
  const bool has_any = !rows.empty() && rows.front().key.kind != engine::DefinitionKind::schedule;
  // Waiters may be from before the clock was set back, even if no semaphore is due.
  settings.has_due_semaphores = reader.next_admission() || has_any;
}

}  // namespace stepd::runtime
