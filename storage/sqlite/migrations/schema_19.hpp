#pragma once

namespace stepd::storage::sqlite {

// An unsettled job has a row for each step type that it waits for (U3). An index of `job` would
// miss `also_needed`, and would slow down the updates of jobs that wait for nothing.
inline constexpr const char* version_19 = R"sql(
CREATE TABLE backlog (
  type TEXT NOT NULL,
  tenant TEXT NOT NULL,
  priority INTEGER NOT NULL,
  job INTEGER NOT NULL,
  PRIMARY KEY (type, tenant, priority, job)
) STRICT, WITHOUT ROWID;

INSERT INTO backlog
SELECT needs, tenant, priority, id FROM job INDEXED BY job_flagged
WHERE (attention = 1 OR needs <> '') AND needs <> '' AND settled_at IS NULL
UNION
SELECT type, tenant, priority, id FROM also_needed CROSS JOIN job ON id = also_needed.job
WHERE needs <> '' AND settled_at IS NULL;
)sql";

}  // namespace stepd::storage::sqlite
