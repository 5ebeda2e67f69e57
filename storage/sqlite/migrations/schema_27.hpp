#pragma once

namespace stepd::storage::sqlite {

// A store that a host has owned keeps the name by which brokers know it.
inline constexpr const char* version_27 = R"sql(
ALTER TABLE semaphore ADD COLUMN vacant INTEGER NOT NULL DEFAULT 0;
ALTER TABLE subscription ADD COLUMN ordered INTEGER NOT NULL DEFAULT 1;
ALTER TABLE host ADD COLUMN installation TEXT NOT NULL DEFAULT '';
ALTER TABLE host ADD COLUMN client TEXT NOT NULL DEFAULT 'stepd';
UPDATE host SET installation = lower(hex(randomblob(4)));
UPDATE host SET client = 'stepd-' || installation WHERE epoch = 0;
)sql";

// The previous release returns the permits of unknown slots when it loads their jobs, which are
// therefore woken. It would count a vacancy, in slot 4294967293, as a holder.
inline constexpr const char* reverse_27 = R"sql(
UPDATE job SET due = 0, wait = 0 WHERE settled_at IS NULL
  AND id IN (SELECT job FROM permit WHERE slot BETWEEN 16777216 AND 4294967292);
DELETE FROM permit WHERE slot = 4294967293;
DELETE FROM definition WHERE kind IN ('settings', 'position');
ALTER TABLE semaphore DROP COLUMN vacant;
ALTER TABLE subscription DROP COLUMN ordered;
ALTER TABLE host DROP COLUMN installation;
ALTER TABLE host DROP COLUMN client;
)sql";

}  // namespace stepd::storage::sqlite
