#include <algorithm>

#include "storage/memory/memory_store.hpp"

namespace stepd::storage {

using engine::StoredDefinition;

std::uint64_t MemoryStore::definitions_revision() {
  const std::scoped_lock lock{mutex_};
  return record_.definitions_revision;
}

std::vector<StoredDefinition> MemoryStore::definitions(const std::string& tenant,
                                                       engine::DefinitionKind kind) {
  const std::scoped_lock lock{mutex_};
  std::vector<StoredDefinition> found;
  for (const auto& [key, row] : record_.definitions) {
    if (key.tenant == tenant && key.kind == kind) found.emplace_back(row).content = {};
  }
  return found;
}

std::vector<StoredDefinition> MemoryStore::definitions_of_kind(engine::DefinitionKind kind) {
  const std::scoped_lock lock{mutex_};
  std::vector<StoredDefinition> found;
  for (const auto& [key, row] : record_.definitions) {
    if (key.kind == kind && !row.deleted_at) found.push_back(row);
  }
  return found;
}

std::vector<StoredDefinition> MemoryStore::due_schedules(TimePoint until, std::size_t limit) {
  const std::scoped_lock lock{mutex_};
  std::vector<StoredDefinition> found;
  for (const auto& [key, row] : record_.definitions) {
    if (row.progress.due && *row.progress.due <= until) found.push_back(row);
  }
  std::ranges::sort(found, {}, [](const StoredDefinition& row) { return row.progress.due; });
  found.resize(std::min(found.size(), limit));
  return found;
}

std::vector<engine::ScheduleTrouble> MemoryStore::schedule_troubles() {
  const std::scoped_lock lock{mutex_};
  std::vector<engine::ScheduleTrouble> found;
  for (const auto& [key, row] : record_.definitions) {
    const engine::ScheduleTrouble trouble{key, row.progress.missed, !row.progress.error.empty(),
                                          row.progress.skipped};
    if (trouble != engine::ScheduleTrouble{key} && !row.deleted_at) found.push_back(trouble);
  }
  return found;
}

std::optional<StoredDefinition> MemoryStore::definition(const engine::DefinitionKey& key) {
  const std::scoped_lock lock{mutex_};
  std::optional<StoredDefinition> found;
  for (auto at = record_.definitions.lower_bound(key); at != record_.definitions.end(); ++at) {
    const auto& [its, row] = *at;
    if (its.tenant != key.tenant || its.kind != key.kind || its.name != key.name) break;
    if (key.version == 0 ? !row.deleted_at : its.version == key.version) found = row;
  }
  return found;
}

std::optional<Duplicate> MemoryStore::job_of_key(const std::string& tenant,
                                                 const engine::SubmitKey& key, TimePoint now) {
  const std::scoped_lock lock{mutex_};
  return storage::job_of_key(record_, tenant, key, now);
}

}  // namespace stepd::storage
