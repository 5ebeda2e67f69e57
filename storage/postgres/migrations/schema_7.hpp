#pragma once

#include <array>

namespace stepd::storage::postgres {

// A row of `job_log` is a chunk of lines, and `job_log_link` lists it for each job above its own.
// The numbers come from the commit log's counter, so they rise in the order of commits.
inline constexpr std::array schema_7{
    "ALTER TABLE job ADD COLUMN has_log boolean NOT NULL DEFAULT false",
    R"(CREATE TABLE job_log (
         job bigint NOT NULL, number bigint NOT NULL, call bigint NOT NULL, lines bigint NOT NULL,
         dropped bigint NOT NULL, written bigint NOT NULL, bytes bytea NOT NULL,
         PRIMARY KEY (job, number)) WITH (vacuum_truncate = false))",
    R"(CREATE TABLE job_log_link (
         ancestor bigint NOT NULL, number bigint NOT NULL, job bigint NOT NULL,
         step bigint NOT NULL, PRIMARY KEY (ancestor, number)) WITH (vacuum_truncate = false))",
    "CREATE INDEX job_log_link_of_job ON job_log_link (job, number) WHERE job IS NOT NULL",
};

}  // namespace stepd::storage::postgres
