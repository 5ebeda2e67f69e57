#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <tuple>

#include "host/core/runtime/stored_workflows.hpp"

namespace stepd::runtime {

/// Keeps the results of `find_workflow` for one revision of the definitions, so that sends and
/// firings share their reads. An unknown name is looked up each time. Any thread may use it.
class WorkflowCache {
 public:
  /// The lookup borrows the cache and both arguments.
  [[nodiscard]] engine::WorkflowLookup of(storage::Reader& reader, const std::string& tenant) {
    return [this, &reader, &tenant](const engine::WorkflowName& name) {
      return find(reader, tenant, name);
    };
  }
  /// Call it after each change of the definitions, before that is acknowledged (N14).
  void invalidate();

 private:
  using Key = std::tuple<std::string, std::string, std::uint32_t>;  // tenant, name, version

  [[nodiscard]] std::optional<engine::WorkflowText> find(storage::Reader& reader,
                                                         const std::string& tenant,
                                                         const engine::WorkflowName& name);

  std::mutex mutex_;  // It guards what follows.
  std::uint64_t invalidations_ = 0;
  std::size_t bytes_ = 0;
  std::map<Key, engine::WorkflowText> known_;
};

}  // namespace stepd::runtime
