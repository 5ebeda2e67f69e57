#pragma once

#include <compare>
#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "model/definition.hpp"
#include "storage/store.hpp"

namespace stepd::daemon {

/// Jobs or instances of one name that use the same newer feature.
struct JobGroup {
  std::string feature{};
  std::string tenant{};
  std::string name{};
  friend auto operator<=>(const JobGroup&, const JobGroup&) = default;
};

struct GroupedJobs {
  std::set<engine::JobId> ids{};  // A body counts as its outermost job.
  std::size_t unsettled = 0;
};

struct NewerDefinition {
  engine::DefinitionKey key{};
  std::string feature{};
};

/// The records of a store that the previous release cannot read.
struct NewerRecords {
  std::size_t jobs_read = 0;
  std::map<JobGroup, GroupedJobs> jobs{};
  std::vector<NewerDefinition> definitions{};
  std::map<JobGroup, std::size_t> instances{};  // The name is that of their class or function.

  [[nodiscard]] bool empty() const {
    return jobs.empty() && definitions.empty() && instances.empty();
  }
};

/// Reads every job, instance and definition, and calls `after_job` for each job. Damaged records
/// are left out, because both releases treat them alike (D10). Throws StoreError.
[[nodiscard]] NewerRecords find_newer_records(storage::Reader& reader,
                                              const std::set<engine::JobId>& jobs_with_pieces,
                                              const engine::Limits& limits,
                                              const std::function<void()>& after_job);

}  // namespace stepd::daemon
