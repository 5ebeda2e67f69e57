#pragma once

#include <string_view>

/// Lets the search for expired jobs skip those that `JobRetention` would keep (D5).
namespace stepd::storage::sqlite {

/// A query that has a row if the job `settled` has a referrer.
inline constexpr std::string_view select_needing = R"sql(
WITH RECURSIVE above (id) AS (
  SELECT settled.id
  UNION
  SELECT job.parent FROM above CROSS JOIN job ON job.id = above.id WHERE job.parent IS NOT NULL
  UNION
  SELECT derived_job.origin FROM above CROSS JOIN derived_job INDEXED BY derived_job_undoes
    ON derived_job.job = above.id AND derived_job.kind = 1)
SELECT 1 FROM above
WHERE EXISTS (SELECT 1 FROM derived_job CROSS JOIN job AS made ON made.id = derived_job.job
    WHERE derived_job.origin = above.id AND made.settled_at IS NULL)
  OR EXISTS (SELECT 1 FROM kept_from CROSS JOIN job AS made ON made.id = kept_from.rerun
    WHERE kept_from.job = above.id AND made.settled_at IS NULL)
  OR EXISTS (SELECT 1 FROM job WHERE job.id = above.id AND job.settled_at IS NULL))sql";

}  // namespace stepd::storage::sqlite
