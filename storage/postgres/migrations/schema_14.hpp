#pragma once

#include <initializer_list>

namespace stepd::storage::postgres {

inline constexpr std::initializer_list<const char*> schema_14{
    "ALTER TABLE semaphore ADD vacant bigint NOT NULL DEFAULT 0",
};

// SQLite's schema 27 explains the slots. The definitions are those of the kind `settings`.
inline constexpr std::initializer_list<const char*> reverse_14{
    R"(UPDATE job SET due = 0, wait = 0 WHERE settled_at IS NULL
       AND id IN (SELECT job FROM permit WHERE slot BETWEEN 16777216 AND 4294967292))",
    "DELETE FROM permit WHERE slot = 4294967293",
    "DELETE FROM definition WHERE kind = 8",
    "ALTER TABLE semaphore DROP vacant",
};

}  // namespace stepd::storage::postgres
