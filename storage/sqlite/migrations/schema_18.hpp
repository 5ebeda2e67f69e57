#pragma once

namespace stepd::storage::sqlite {

inline constexpr const char* version_18 = R"sql(
-- A schedule counts its skipped firings, and knows whether an edit has changed its instants.
ALTER TABLE definition ADD COLUMN skipped INTEGER NOT NULL DEFAULT 0;
ALTER TABLE definition ADD COLUMN retimed INTEGER NOT NULL DEFAULT 0;
DROP INDEX definition_missed;
CREATE INDEX definition_missed ON definition (tenant, name)
  WHERE (missed > 0 OR skipped > 0 OR error <> '') AND deleted_at IS NULL;

-- The events of a DTM transaction of release a7f0a74 last until its job settles (Y4).
UPDATE event SET by_job = open.id, job = open.id
FROM (SELECT id, key || suffix AS key FROM job, (SELECT '' AS suffix UNION SELECT '/progress')
      WHERE settled_at IS NULL AND tenant = 'default' AND key GLOB 'dtm/*'
        AND name IN ('dtm.tcc', 'dtm.xa', 'dtm.workflow')) AS open
WHERE event.tenant = 'default' AND event.key = open.key AND event.by_job IS NULL
  AND event.job IS NULL;

-- Waiters go by rank (`rank_of`), and keys take turns in rounds. Earlier waiters are in round 0.
ALTER TABLE permit ADD COLUMN round INTEGER NOT NULL DEFAULT 0;
ALTER TABLE permit ADD COLUMN passed_at INTEGER NOT NULL DEFAULT 0;
ALTER TABLE permit ADD COLUMN attempts INTEGER NOT NULL DEFAULT 0;
-- The rank is no generated column, because SQLite 3.40 cannot back one up with VACUUM INTO.
ALTER TABLE permit ADD COLUMN rank INTEGER NOT NULL DEFAULT 0;
UPDATE permit SET rank = later * 10000000000000 + turn - since;
DROP INDEX permit_key;
DROP INDEX permit_overall;
CREATE INDEX permit_key ON permit
  (tenant, kind, name, key, stage, rank, round, passed_at, turn, ticket) WHERE key IS NOT NULL;
CREATE INDEX permit_overall ON permit
  (tenant, kind, name, stage, rank, round, passed_at, turn, ticket) WHERE stage > 0;

-- The jobs that settled without success, in the order of a list.
CREATE INDEX job_unsuccessful ON job (word) WHERE word > 7;

-- Checksums (storage/checksums.hpp). The rows that exist have none.
ALTER TABLE event ADD COLUMN checksum INTEGER;
ALTER TABLE message ADD COLUMN checksum INTEGER;
ALTER TABLE step_blob ADD COLUMN checksum INTEGER;
ALTER TABLE child ADD COLUMN checksum INTEGER;
ALTER TABLE definition ADD COLUMN checksum INTEGER;

-- The row with code 0 counts commits, on a page that nearly every commit writes anyway. The
-- columns of host record the last time that acknowledged commits were found missing.
ALTER TABLE word ADD COLUMN commits INTEGER NOT NULL DEFAULT 0;
ALTER TABLE host ADD COLUMN commits_lost INTEGER NOT NULL DEFAULT 0;
ALTER TABLE host ADD COLUMN commits_lost_at INTEGER NOT NULL DEFAULT 0;
)sql";

}  // namespace stepd::storage::sqlite
