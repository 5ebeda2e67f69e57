#pragma once

namespace stepd::storage::sqlite {

// A state may be large, so its table has row ids, and the state is the last column.
inline constexpr const char* version_29 = R"sql(
CREATE TABLE instance_state (
  tenant TEXT NOT NULL,
  saga TEXT NOT NULL,
  correlation TEXT NOT NULL,
  version INTEGER NOT NULL,
  changed_at INTEGER NOT NULL,
  checksum INTEGER NOT NULL,
  state TEXT NOT NULL
) STRICT;
CREATE UNIQUE INDEX instance_state_name ON instance_state (tenant, saga, correlation);

ALTER TABLE instance ADD COLUMN awaits_resume INTEGER NOT NULL DEFAULT 0;
CREATE INDEX instance_job ON instance (job) WHERE ended_at IS NULL;
)sql";

// A downgrade is refused while there are states, or instances that await a resume.
inline constexpr const char* reverse_29 = R"sql(
DROP TABLE instance_state;
DROP INDEX instance_job;
ALTER TABLE instance DROP COLUMN awaits_resume;
DELETE FROM definition WHERE kind = 'instance';
)sql";

}  // namespace stepd::storage::sqlite
