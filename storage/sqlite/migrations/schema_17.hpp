#pragma once

namespace stepd::storage::sqlite {

// Trouble that rises from bodies, and the time at which a child settled.
inline constexpr const char* version_17 = R"sql(
ALTER TABLE child ADD COLUMN settled_at INTEGER;

-- This is a copy of job.attention, so that an index finds the flagged bodies of a job.
ALTER TABLE body_job ADD COLUMN attention INTEGER NOT NULL DEFAULT 0;
UPDATE body_job SET attention = 1 WHERE job IN (
  SELECT id FROM job WHERE (attention = 1 OR needs <> '') AND attention = 1);
CREATE INDEX body_job_flagged ON body_job (outermost) WHERE attention = 1;
)sql";

}  // namespace stepd::storage::sqlite
