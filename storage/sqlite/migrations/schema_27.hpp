#pragma once

namespace stepd::storage::sqlite {

inline constexpr const char* version_27 = R"sql(
ALTER TABLE semaphore ADD COLUMN vacant INTEGER NOT NULL DEFAULT 0;
)sql";

// The previous release returns the permits of unknown slots when it loads their jobs, which are
// therefore woken. It would count a vacancy, in slot 4294967293, as a holder.
inline constexpr const char* reverse_27 = R"sql(
UPDATE job SET due = 0, wait = 0 WHERE settled_at IS NULL
  AND id IN (SELECT job FROM permit WHERE slot BETWEEN 16777216 AND 4294967292);
DELETE FROM permit WHERE slot = 4294967293;
DELETE FROM definition WHERE kind = 'settings';
ALTER TABLE semaphore DROP COLUMN vacant;
)sql";

}  // namespace stepd::storage::sqlite
