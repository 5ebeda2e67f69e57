#pragma once

#include <string>
#include <vector>

#include "storage/store.hpp"

namespace stepd::http {

/// The result of a bounded search for unsettled jobs.
struct UnsettledJobs {
  std::vector<engine::JobId> ids{};
  bool is_complete = true;

  [[nodiscard]] bool may_exist() const { return !ids.empty() || !is_complete; }
  /// Returns "(3)", "(at least 1000)" or "(too old to count)".
  [[nodiscard]] std::string count_text() const;
};

/// Finds up to 1,000 of a tenant's unsettled jobs that have all these tags and, unless `name` is
/// empty, this name. It examines at most 200,000 jobs, settled ones included.
[[nodiscard]] UnsettledJobs find_unsettled(storage::Reader& reader, const std::string& tenant,
                                           std::vector<std::string> tags,
                                           const std::string& name = {});

}  // namespace stepd::http
