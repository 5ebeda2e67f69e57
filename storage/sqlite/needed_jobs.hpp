#pragma once

#include <string_view>

/// Lets the search for expired jobs skip those that `JobRetention` would keep (D5).
namespace stepd::storage::sqlite {

/// A query that has a row if the job `settled` has a referrer or undoes a body.
inline constexpr std::string_view select_needing = R"sql(
WITH RECURSIVE above (id, by_undos) AS (
  SELECT settled.id, 1
  UNION
  SELECT job.parent, 0 FROM above CROSS JOIN job ON job.id = above.id WHERE job.parent IS NOT NULL
  UNION
  SELECT derived_job.origin, by_undos
  FROM above CROSS JOIN derived_job INDEXED BY derived_job_undoes
    ON derived_job.job = above.id AND derived_job.kind = 1)
SELECT 1 FROM above
WHERE EXISTS (SELECT 1 FROM derived_job CROSS JOIN job AS made ON made.id = derived_job.job
    WHERE derived_job.origin = above.id AND made.settled_at IS NULL)
  OR EXISTS (SELECT 1 FROM kept_from CROSS JOIN job AS made ON made.id = kept_from.rerun
    WHERE kept_from.job = above.id AND made.settled_at IS NULL)
  OR EXISTS (SELECT 1 FROM job WHERE job.id = above.id AND job.settled_at IS NULL)
  OR (by_undos AND EXISTS (SELECT 1 FROM body_job WHERE body_job.job = above.id)))sql";

}  // namespace stepd::storage::sqlite
