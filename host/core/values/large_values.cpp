#include "host/core/values/large_values.hpp"

#include <utility>

#include "host/core/definition/semaphore_definition.hpp"

namespace stepd::values {

std::shared_ptr<const engine::ValueReads> LargeValues::reads_of_semaphores() {
  const std::uint64_t revision = reader_.definitions_revision();
  std::unique_lock lock(mutex_);
  if (reads_ && revision_ == revision) return reads_;
  lock.unlock();
  engine::ValueReads variables;
  for (const auto kind : {engine::DefinitionKind::queue, engine::DefinitionKind::limit}) {
    for (const engine::StoredDefinition& stored : reader_.definitions_of_kind(kind)) {
      if (stored.damaged) continue;
      const auto read = engine::parse_semaphore(kind, stored.content.view()).definition;
      if (read.key) variables.add(*read.key);
      if (read.condition) variables.add(*read.condition);
    }
  }
  lock.lock();
  revision_ = revision;
  reads_ = std::make_shared<const engine::ValueReads>(std::move(variables.members["args"]));
  return reads_;
}

}  // namespace stepd::values
