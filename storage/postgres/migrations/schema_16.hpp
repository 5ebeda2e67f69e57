#pragma once

#include <initializer_list>

namespace stepd::storage::postgres {

// This is SQLite's schema 29. The free space lets a state's next version stay on its page.
inline constexpr std::initializer_list<const char*> schema_16{
    R"(CREATE TABLE instance_state (
         version bigint NOT NULL, changed_at bigint NOT NULL, checksum bigint NOT NULL,
         tenant bytea NOT NULL, saga bytea NOT NULL, correlation bytea NOT NULL,
         state bytea NOT NULL) WITH (vacuum_truncate = false, fillfactor = 90))",
    R"(CREATE UNIQUE INDEX instance_state_name
       ON instance_state (tenant, short(saga), short(correlation)))",
    "ALTER TABLE instance_state REPLICA IDENTITY FULL",
    "ALTER TABLE instance ADD awaits_resume boolean NOT NULL DEFAULT false",
    "CREATE INDEX instance_job ON instance (job) WHERE ended_at IS NULL AND job IS NOT NULL",
};

// The definitions are of the kind `instance`.
inline constexpr std::initializer_list<const char*> reverse_16{
    "DROP TABLE instance_state",
    "DROP INDEX instance_job",
    "ALTER TABLE instance DROP awaits_resume",
    "DELETE FROM definition WHERE kind = 10",
};

}  // namespace stepd::storage::postgres
