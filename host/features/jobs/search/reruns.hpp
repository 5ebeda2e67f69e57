#pragma once

#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "storage/survey.hpp"

namespace stepd::http {

/// The reruns of some jobs, and the reruns of those, as they were when it was constructed (R2).
class Reruns {
 public:
  /// Ignores what the request `not_made_by` has made, so that a repeat of that request selects the
  /// same jobs. The work is proportional to the jobs and their reruns. Throws StoreError.
  Reruns(storage::Survey& survey, const std::vector<engine::JobId>& jobs,
         std::string_view not_made_by = {});

  /// The newest rerun of the job that has succeeded, is unsettled, or has been removed, in which
  /// case it may have succeeded.
  [[nodiscard]] std::optional<storage::RerunLine> replacing(engine::JobId job) const;

  /// The jobs without those for which a later run of the same work is one of them too, or is a
  /// rerun that `replacing` would return. Such a rerun is left out with them. The order stays.
  [[nodiscard]] std::vector<engine::JobId> without_replaced(std::vector<engine::JobId> jobs) const;

  /// The newest of all these reruns; zero if there is none.
  [[nodiscard]] engine::JobId newest() const;

 private:
  [[nodiscard]] std::vector<const storage::RerunLine*> descendants(engine::JobId job) const;

  std::multimap<engine::JobId, storage::RerunLine> by_origin_;
};

}  // namespace stepd::http
