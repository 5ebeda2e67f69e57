#pragma once

#include <array>

namespace stepd::storage::postgres {

inline constexpr std::array schema_5{
    // An unsettled job has a row for each step type that it waits for, also while it is held (U3).
    // The key is the only index, so no plan depends on statistics, and it is the replica identity.
    // The table is often empty, and a vacuum that truncated it would lock out the writers.
    R"(CREATE TABLE backlog (
         type bytea NOT NULL, tenant bytea NOT NULL, priority smallint NOT NULL,
         job bigint NOT NULL, PRIMARY KEY (type, tenant, priority, job))
       WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000,
             vacuum_truncate = false))",
    R"(INSERT INTO backlog SELECT DISTINCT unnest(needs), tenant, priority, id FROM job
       WHERE needs IS NOT NULL AND needs[1] <> '' AND settled_at IS NULL)",
    "DROP INDEX job_needs",
};

}  // namespace stepd::storage::postgres
