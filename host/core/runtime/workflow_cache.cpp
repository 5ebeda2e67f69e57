#include "host/core/runtime/workflow_cache.hpp"

namespace stepd::runtime {

std::optional<engine::WorkflowText> WorkflowCache::find(storage::Reader& reader,
                                                        const std::string& tenant,
                                                        const engine::WorkflowName& name) {
  constexpr std::size_t bytes_max = std::size_t{4} << 20U;
  constexpr std::size_t bytes_of_entry = 512;
  const Key key{tenant, name.name, name.version};
  std::unique_lock lock(mutex_);
  if (const auto known = known_.find(key); known != known_.end()) return known->second;
  const std::uint64_t invalidations_before = invalidations_;
  lock.unlock();
  std::optional<engine::WorkflowText> found = find_workflow(reader, tenant, name);
  lock.lock();
  if (!found || found->damaged || invalidations_ != invalidations_before) return found;
  if (bytes_ > bytes_max) {
    known_.clear();
    bytes_ = 0;
  }
  bytes_ += bytes_of_entry + found->json.view().size();
  known_.emplace(key, *found);
  return found;
}

void WorkflowCache::invalidate() {
  const std::scoped_lock lock(mutex_);
  ++invalidations_;
  known_.clear();
  bytes_ = 0;
}

}  // namespace stepd::runtime
