#pragma once

#include <set>
#include <string>

#include "model/id.hpp"

namespace stepd::http {

/// The folders `job.files` of single jobs, which are named by their first ids (J20). Any thread.
class JobFiles {
 public:
  using FirstIds = std::set<engine::JobId>;
  virtual ~JobFiles() = default;

  /// Call it for jobs of the store before they are removed, so that their folders follow them.
  virtual void claim_jobs(const std::string& tenant, const FirstIds& ids) = 0;
  /// Deletes the files that these jobs have written elsewhere (J24). Returns why one stays, or
  /// nothing.
  [[nodiscard]] virtual std::string erase_exports(const std::string& tenant,
                                                  const FirstIds& ids) = 0;
  /// Deletes the folders whose jobs are gone. Returns why one stays, or nothing. Throws StoreError.
  [[nodiscard]] virtual std::string delete_jobs(const std::string& tenant, const FirstIds& ids) = 0;
};

}  // namespace stepd::http
