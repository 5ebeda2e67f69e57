#pragma once

namespace stepd::storage::sqlite {

// Idempotency keys are made from causes; deliveries of earlier messages keep the keys they had.
// Messages have headers. An id stays while its sender may repeat it. Tenants and dead letters are
// listed and counted without a scan; jobs of the default tenant pay nothing for that.
inline constexpr const char* version_13 = R"sql(
ALTER TABLE host ADD COLUMN lineage INTEGER NOT NULL DEFAULT 0;
UPDATE host SET lineage = coalesce((SELECT name FROM era ORDER BY first_job LIMIT 1), 0);

ALTER TABLE message ADD COLUMN keyed_by_id INTEGER NOT NULL DEFAULT 0;
ALTER TABLE message ADD COLUMN may_repeat INTEGER NOT NULL DEFAULT 0;
ALTER TABLE message ADD COLUMN headers TEXT;
ALTER TABLE event ADD COLUMN by_job INTEGER;

ALTER TABLE letter ADD COLUMN replayed INTEGER NOT NULL DEFAULT 0;
ALTER TABLE letter ADD COLUMN keys_spent INTEGER NOT NULL DEFAULT 0;
-- That of its message, once it has been dead.
ALTER TABLE letter ADD COLUMN tenant TEXT;
UPDATE letter SET tenant = (SELECT tenant FROM message WHERE number = letter.message)
WHERE state = 3;
CREATE INDEX letter_tenant ON letter (tenant) WHERE state = 3;

-- No trigger for inserts, which it would slow down: a letter dies by an update.
CREATE TABLE dead_count (
  tenant TEXT NOT NULL,
  reason INTEGER NOT NULL,
  letters INTEGER NOT NULL,
  PRIMARY KEY (tenant, reason)
) STRICT, WITHOUT ROWID;
INSERT INTO dead_count SELECT tenant, reason, count(*) FROM letter
WHERE state = 3 AND tenant IS NOT NULL GROUP BY tenant, reason;
CREATE TRIGGER letter_changed AFTER UPDATE OF reason ON letter WHEN old.reason <> new.reason BEGIN
  UPDATE dead_count SET letters = letters - 1 WHERE tenant = old.tenant AND reason = old.reason;
  INSERT INTO dead_count SELECT new.tenant, new.reason, 1
  WHERE new.reason <> 0 AND new.tenant IS NOT NULL
  ON CONFLICT DO UPDATE SET letters = letters + 1;
END;
CREATE TRIGGER letter_removed AFTER DELETE ON letter WHEN old.reason <> 0 BEGIN
  UPDATE dead_count SET letters = letters - 1 WHERE tenant = old.tenant AND reason = old.reason;
END;

CREATE INDEX job_tenant ON job (tenant) WHERE tenant <> 'default';
)sql";

}  // namespace stepd::storage::sqlite
