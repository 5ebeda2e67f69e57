#pragma once

namespace stepd::storage::sqlite {

// A row of `job_log` is a chunk of lines, and `job_log_link` lists it for each job above its own.
// Readers continue from a chunk's number, so numbers are never reused.
inline constexpr const char* version_21 = R"sql(
ALTER TABLE job ADD COLUMN has_log INTEGER NOT NULL DEFAULT 0;

CREATE TABLE job_log (
  number INTEGER PRIMARY KEY AUTOINCREMENT,
  job INTEGER NOT NULL,
  call INTEGER NOT NULL,
  lines INTEGER NOT NULL,
  dropped INTEGER NOT NULL,
  written INTEGER NOT NULL,
  bytes BLOB NOT NULL
) STRICT;
CREATE INDEX job_log_of_job ON job_log (job);

CREATE TABLE job_log_link (
  number INTEGER NOT NULL,
  ancestor INTEGER NOT NULL,
  step INTEGER NOT NULL,
  PRIMARY KEY (number, ancestor)
) STRICT, WITHOUT ROWID;
CREATE INDEX job_log_link_of_ancestor ON job_log_link (ancestor, number);
)sql";

}  // namespace stepd::storage::sqlite
