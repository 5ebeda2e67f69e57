#pragma once

#include <initializer_list>

namespace stepd::storage::postgres {

inline constexpr std::initializer_list<const char*> schema_14{
    "ALTER TABLE semaphore ADD vacant bigint NOT NULL DEFAULT 0",
    "ALTER TABLE subscription ADD ordered boolean NOT NULL DEFAULT true",
    R"(ALTER TABLE store ADD installation text NOT NULL DEFAULT left(gen_random_uuid()::text, 8),
       ADD client text NOT NULL DEFAULT 'stepd')",
    "UPDATE store SET client = 'stepd-' || installation WHERE NOT was_joined",
};

// SQLite's schema 27 explains the slots. The definitions are of the kinds `settings` and
// `position`.
inline constexpr std::initializer_list<const char*> reverse_14{
    R"(UPDATE job SET due = 0, wait = 0 WHERE settled_at IS NULL
       AND id IN (SELECT job FROM permit WHERE slot BETWEEN 16777216 AND 4294967292))",
    "DELETE FROM permit WHERE slot = 4294967293",
    "DELETE FROM definition WHERE kind IN (8, 9)",
    "ALTER TABLE semaphore DROP vacant",
    "ALTER TABLE subscription DROP ordered",
    "ALTER TABLE store DROP installation, DROP client",
};

}  // namespace stepd::storage::postgres
