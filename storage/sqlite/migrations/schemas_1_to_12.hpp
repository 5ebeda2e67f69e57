#pragma once

namespace stepd::storage::sqlite {

// Of a job, what was accepted stands in its own row, the first journal row included: accepting it
// is one insert. Words are numbers because they are in constraints and indexes of the hot path;
// the table `word` gives their names and how many jobs read as each.
inline constexpr const char* version_1 = R"sql(
CREATE TABLE host (
  only INTEGER PRIMARY KEY CHECK (only = 1),
  epoch INTEGER NOT NULL CHECK (epoch >= 0),
  highest_removed INTEGER NOT NULL
) STRICT;
INSERT INTO host (only, epoch, highest_removed) VALUES (1, 0, 0);

CREATE TABLE word (
  code INTEGER PRIMARY KEY,
  name TEXT NOT NULL UNIQUE,
  jobs INTEGER NOT NULL CHECK (jobs >= 0)
) STRICT;
INSERT INTO word (code, name, jobs) VALUES
  (0, 'prepared', 0), (1, 'queued', 0), (2, 'running', 0), (3, 'waiting', 0), (4, 'paused', 0),
  (5, 'parked', 0), (6, 'compensating', 0), (7, 'succeeded', 0), (8, 'compensated', 0),
  (9, 'failed', 0), (10, 'cancelled', 0), (11, 'discarded', 0);

CREATE TABLE job (
  id INTEGER PRIMARY KEY CHECK (id > 0),
  word INTEGER NOT NULL CHECK (word BETWEEN 0 AND 11),
  due INTEGER,
  wait INTEGER NOT NULL CHECK (wait >= 0),
  needs TEXT NOT NULL,
  attention INTEGER NOT NULL CHECK (attention IN (0, 1)),
  settled_at INTEGER,
  tenant TEXT NOT NULL,
  name TEXT NOT NULL,
  key TEXT,
  accepted_at INTEGER NOT NULL,
  first_row BLOB NOT NULL,
  definition BLOB NOT NULL,
  CHECK ((word >= 7) = (settled_at IS NOT NULL)),
  CHECK (settled_at IS NULL OR due IS NULL)
) STRICT;
-- The second column is always NULL; with it a claim reads the index alone.
CREATE INDEX job_open ON job (due, settled_at) WHERE settled_at IS NULL;
-- Neither of the words a job has while all goes well: it enters when it is set aside or settles.
CREATE INDEX job_word ON job (word, settled_at) WHERE word <> 1 AND word <> 2;
CREATE INDEX job_flagged ON job (attention, needs) WHERE attention = 1 OR needs <> '';

CREATE TABLE journal (
  job INTEGER NOT NULL,
  row INTEGER NOT NULL CHECK (row > 1),
  at INTEGER NOT NULL,
  entries BLOB NOT NULL,
  PRIMARY KEY (job, row)
) STRICT, WITHOUT ROWID;

CREATE TABLE step_blob (
  job INTEGER NOT NULL,
  step INTEGER NOT NULL CHECK (step >= 0),
  phase INTEGER NOT NULL CHECK (phase BETWEEN 0 AND 2),
  kind INTEGER NOT NULL CHECK (kind IN (0, 1)),
  key TEXT NOT NULL CHECK (kind = 1 OR key = ''),
  bytes BLOB NOT NULL,
  PRIMARY KEY (job, step, phase, kind, key)
) STRICT, WITHOUT ROWID;

-- Of several jobs with one key the newest holds it. A row outlives its job; only then it says how
-- and when that one settled.
CREATE TABLE job_key (
  key TEXT NOT NULL,
  tenant TEXT NOT NULL,
  job INTEGER NOT NULL,
  content BLOB NOT NULL CHECK (length(content) = 32),
  word INTEGER CHECK (word BETWEEN 0 AND 11),
  settled_at INTEGER,
  PRIMARY KEY (key, tenant, job),
  CHECK ((word IS NULL) = (settled_at IS NULL))
) STRICT, WITHOUT ROWID;
CREATE INDEX job_key_settled ON job_key (settled_at) WHERE settled_at IS NOT NULL;
)sql";

// A claim takes the earliest due of each priority there is and goes by their turns. A row of
// derived_job stays for as long as its origin does, so that the same request finds what it made.
inline constexpr const char* version_2 = R"sql(
ALTER TABLE job ADD COLUMN priority INTEGER NOT NULL DEFAULT 0
  CHECK (priority BETWEEN -100 AND 100);
DROP INDEX job_open;
-- The last column is always NULL; with it a claim reads the index alone.
CREATE INDEX job_open ON job (priority, due, settled_at) WHERE settled_at IS NULL;

CREATE TABLE derived_job (
  origin INTEGER NOT NULL,
  request_id TEXT NOT NULL,
  kind INTEGER NOT NULL CHECK (kind IN (0, 1)),
  job INTEGER NOT NULL,
  PRIMARY KEY (origin, request_id)
) STRICT, WITHOUT ROWID;
CREATE UNIQUE INDEX derived_job_undo ON derived_job (origin) WHERE kind = 1;

-- A rerun keeps what this job did.
CREATE TABLE kept_from (
  job INTEGER NOT NULL,
  rerun INTEGER NOT NULL,
  PRIMARY KEY (job, rerun)
) STRICT, WITHOUT ROWID;

-- Of a job that a step has started.
ALTER TABLE job ADD COLUMN parent INTEGER;
ALTER TABLE job ADD COLUMN parent_step INTEGER
  CHECK ((parent IS NULL) = (parent_step IS NULL));

-- In the order of arrival; a number is never used again. What is given to a job comes with it
-- until its journal has it.
CREATE TABLE event (
  number INTEGER PRIMARY KEY AUTOINCREMENT,
  tenant TEXT NOT NULL,
  id TEXT NOT NULL,
  key TEXT NOT NULL,
  job INTEGER,
  data TEXT NOT NULL,
  at INTEGER NOT NULL,
  given_to INTEGER,
  given_step INTEGER,
  given_call INTEGER,
  recorded INTEGER NOT NULL DEFAULT 0 CHECK (recorded IN (0, 1)),
  UNIQUE (tenant, id),
  CHECK ((given_to IS NULL) = (given_step IS NULL) AND (given_to IS NULL) = (given_call IS NULL)),
  CHECK (recorded = 0 OR given_to IS NOT NULL)
) STRICT;
CREATE INDEX event_kept ON event (tenant, key, job, number) WHERE given_to IS NULL;
CREATE INDEX event_given ON event (given_to, number) WHERE given_to IS NOT NULL AND recorded = 0;
CREATE INDEX event_at ON event (at);

-- For events. The number tells which of two on one key is the older.
CREATE TABLE wait (
  number INTEGER PRIMARY KEY,
  job INTEGER NOT NULL,
  step INTEGER NOT NULL CHECK (step >= 0),
  call INTEGER NOT NULL,
  tenant TEXT NOT NULL,
  key TEXT NOT NULL,
  UNIQUE (job, step)
) STRICT;
CREATE INDEX wait_key ON wait (tenant, key, number);

-- The jobs a step has started, by its own names for them, and how they ended. They outlive the jobs
-- they name. The number tells in which order they settled.
CREATE TABLE child (
  parent INTEGER NOT NULL,
  step INTEGER NOT NULL CHECK (step >= 0),
  key TEXT NOT NULL,
  job INTEGER NOT NULL,
  number INTEGER,
  word INTEGER CHECK (word BETWEEN 7 AND 11),
  output TEXT,
  error_code TEXT,
  error_message TEXT,
  PRIMARY KEY (parent, step, key),
  CHECK ((number IS NULL) = (word IS NULL))
) STRICT, WITHOUT ROWID;
CREATE UNIQUE INDEX child_settled ON child (parent, step, number) WHERE number IS NOT NULL;

-- How many they are, and what the parent wants to hear of: that more than `beyond` have settled,
-- or, without it, that all have.
CREATE TABLE brood (
  parent INTEGER NOT NULL,
  step INTEGER NOT NULL CHECK (step >= 0),
  spawned INTEGER NOT NULL CHECK (spawned >= settled),
  settled INTEGER NOT NULL CHECK (settled >= unsuccessful),
  unsuccessful INTEGER NOT NULL CHECK (unsuccessful >= 0),
  beyond INTEGER,
  cancelled INTEGER NOT NULL CHECK (cancelled IN (0, 1)),
  PRIMARY KEY (parent, step)
) STRICT, WITHOUT ROWID;
)sql";

// A request id stands for what was asked under it, and a job knows the request that made it from
// another one. Of those made before this version the content is not known.
inline constexpr const char* version_3 = R"sql(
ALTER TABLE derived_job ADD COLUMN content BLOB CHECK (length(content) = 32);

ALTER TABLE job ADD COLUMN made_by TEXT;
UPDATE job SET made_by = derived_job.request_id FROM derived_job WHERE derived_job.job = job.id;
)sql";

// An undo stays for as long as somebody may ask what has become of the job that it undoes. What is
// kept of very many children goes bit by bit once their parent has been removed. A job may wait for
// several step types, each of which makes it due.
inline constexpr const char* version_4 = R"sql(
CREATE INDEX derived_job_undoes ON derived_job (job) WHERE kind = 1;

CREATE TABLE removed_parent (job INTEGER PRIMARY KEY) STRICT;

-- Beside the one in the job's own row.
CREATE TABLE also_needed (
  job INTEGER NOT NULL,
  type TEXT NOT NULL,
  PRIMARY KEY (job, type)
) STRICT, WITHOUT ROWID;
CREATE INDEX also_needed_type ON also_needed (type);
)sql";

// Of the jobs that a host has in memory the journal is ahead of the table `journal`: what a commit
// adds lies packed in one row until it is filed. The last rows of a settled job are filed in its
// own.
inline constexpr const char* version_5 = R"sql(
CREATE TABLE unfiled (number INTEGER PRIMARY KEY, rows BLOB NOT NULL) STRICT;

ALTER TABLE job ADD COLUMN last_rows BLOB;
)sql";

// Journal rows tell what calls have used, in a form that an older stepd cannot read: it is to
// refuse the file and not one job after the other. The tables are as before.
inline constexpr const char* version_6 = "";

// A store has a name of its own in the idempotency keys of its jobs, and knows its file from a
// copy. A rerun has the key of its origin; those of jobs that are gone keep none.
inline constexpr const char* version_7 = R"sql(
CREATE TABLE era (first_job INTEGER PRIMARY KEY, name INTEGER NOT NULL) STRICT;

ALTER TABLE host ADD COLUMN born INTEGER;

INSERT INTO job_key (key, tenant, job, content)
WITH RECURSIVE run (first, job) AS (
  SELECT origin, job FROM derived_job
  WHERE kind = 0 AND EXISTS (SELECT 1 FROM job WHERE job.id = origin AND job.key IS NOT NULL)
  UNION
  SELECT run.first, next.job
  FROM run CROSS JOIN derived_job AS next ON next.origin = run.job AND next.kind = 0)
SELECT job_key.key, job_key.tenant, made.id, job_key.content
FROM run CROSS JOIN job AS made ON made.id = run.job
  CROSS JOIN job AS origin ON origin.id = run.first
  CROSS JOIN job_key ON job_key.key = origin.key AND job_key.tenant = origin.tenant
    AND job_key.job = origin.id;
UPDATE job SET key = job_key.key FROM job_key WHERE job_key.job = job.id AND job.key IS NULL
  AND job.id IN (SELECT job FROM derived_job WHERE kind = 0);

-- A parked job asks for attention.
UPDATE job SET attention = 1 WHERE word = 5 AND settled_at IS NULL;
)sql";

// Messages, and what has become of each at each of its subscribers; the sagas' instances by their
// names; who hears of what. Journal rows tell of letters in a form that an older stepd cannot read.
inline constexpr const char* version_8 = R"sql(
-- The id is remembered longer than the body, and then how many letters there were.
CREATE TABLE message (
  number INTEGER PRIMARY KEY AUTOINCREMENT,
  tenant TEXT NOT NULL,
  id TEXT NOT NULL,
  type TEXT NOT NULL,
  correlation TEXT NOT NULL,
  addressee TEXT,
  body TEXT,
  letters INTEGER CHECK ((letters IS NULL) = (body IS NOT NULL)),
  at INTEGER NOT NULL,
  chain INTEGER NOT NULL,
  by_job INTEGER,
  UNIQUE (tenant, id)
) STRICT;
CREATE INDEX message_kept ON message (at) WHERE body IS NOT NULL;
CREATE INDEX message_gone ON message (at) WHERE body IS NULL;

-- Those for an instance wait in the order of their numbers. The state is 0 waiting, 1 given, 2
-- taken or 3 dead.
CREATE TABLE letter (
  number INTEGER PRIMARY KEY AUTOINCREMENT,
  message INTEGER NOT NULL,
  subscriber TEXT NOT NULL,
  starts INTEGER NOT NULL CHECK (starts IN (0, 1)),
  state INTEGER NOT NULL CHECK (state BETWEEN 0 AND 3),
  job INTEGER,
  given_call INTEGER,
  reason INTEGER NOT NULL DEFAULT 0 CHECK ((reason <> 0) = (state = 3)),
  awaits TEXT,
  error_code TEXT,
  error_message TEXT,
  died_at INTEGER,
  CHECK ((died_at IS NOT NULL) = (state = 3))
) STRICT;
CREATE INDEX letter_message ON letter (message);
CREATE INDEX letter_open ON letter (job, state, number) WHERE state < 2;
CREATE INDEX letter_dead ON letter (job) WHERE state = 3;
CREATE INDEX letter_died ON letter (died_at) WHERE state = 3;
CREATE INDEX letter_early ON letter (subscriber, awaits, number) WHERE awaits IS NOT NULL;

CREATE TABLE instance (
  tenant TEXT NOT NULL,
  saga TEXT NOT NULL,
  correlation TEXT NOT NULL,
  job INTEGER NOT NULL,
  ended_at INTEGER,
  PRIMARY KEY (tenant, saga, correlation)
) STRICT, WITHOUT ROWID;
CREATE INDEX instance_ended ON instance (ended_at) WHERE ended_at IS NOT NULL;

-- Instances by what stands in their state, and in the messages that they observe.
CREATE TABLE observed (
  saga TEXT NOT NULL,
  type TEXT NOT NULL,
  value TEXT NOT NULL,
  tenant TEXT NOT NULL,
  job INTEGER NOT NULL,
  PRIMARY KEY (saga, type, value, tenant, job)
) STRICT, WITHOUT ROWID;
CREATE INDEX observed_job ON observed (job);

CREATE TABLE subscription (
  number INTEGER PRIMARY KEY AUTOINCREMENT,
  type TEXT NOT NULL,
  subscriber TEXT NOT NULL,
  tenant TEXT NOT NULL,
  starts INTEGER NOT NULL,
  joins INTEGER NOT NULL,
  restarts INTEGER NOT NULL,
  only_there INTEGER NOT NULL,
  named_by TEXT NOT NULL,
  observed_in TEXT NOT NULL,
  saga INTEGER NOT NULL,
  once INTEGER NOT NULL,
  by_plugin INTEGER NOT NULL,
  silenced INTEGER NOT NULL,
  workflow BLOB,
  UNIQUE (type, subscriber, tenant)
) STRICT;
)sql";

// Journal rows and definitions tell of transactions in a form that an older stepd cannot read. The
// tables are as before.
inline constexpr const char* version_9 = "";

// Likewise of who has submitted a job, of its trace and of its secrets.
inline constexpr const char* version_10 = "";

// A saga's instance waits anew for each letter, without a key: that is one entry to write, and no
// index. The number tells which of two waits on one key is the older.
inline constexpr const char* version_11 = R"sql(
ALTER TABLE wait RENAME TO wait_before;
CREATE TABLE wait (
  job INTEGER NOT NULL,
  step INTEGER NOT NULL CHECK (step >= 0),
  call INTEGER NOT NULL,
  tenant TEXT,
  key TEXT CHECK ((key IS NULL) = (tenant IS NULL)),
  number INTEGER CHECK ((number IS NULL) = (tenant IS NULL)),
  PRIMARY KEY (job, step)
) STRICT, WITHOUT ROWID;
INSERT INTO wait SELECT job, step, call, tenant, key, number FROM wait_before WHERE key <> '';
INSERT INTO wait (job, step, call) SELECT job, step, call FROM wait_before WHERE key = '';
DROP TABLE wait_before;
CREATE INDEX wait_key ON wait (tenant, key, number) WHERE key IS NOT NULL;

-- For lists, which go from the newest on.
CREATE INDEX message_tenant ON message (tenant);
CREATE INDEX event_tenant ON event (tenant);
)sql";

// The letters of a message to very many, until they have rows of their own. A job that waits for no
// time is of no interest to a claim: among very many, its place in that index is one more page to
// read and to write each time it is woken.
inline constexpr const char* version_12 = R"sql(
CREATE TABLE bundle (
  number INTEGER PRIMARY KEY,
  message INTEGER NOT NULL,
  first_job INTEGER NOT NULL,
  last_job INTEGER NOT NULL CHECK (last_job >= first_job),
  letters INTEGER NOT NULL CHECK (letters > 0),
  bytes BLOB NOT NULL
) STRICT;
CREATE INDEX bundle_message ON bundle (message);

DROP INDEX job_open;
CREATE INDEX job_open ON job (priority, due, settled_at)
  WHERE settled_at IS NULL AND (due IS NOT NULL OR word <> 3);
)sql";

}  // namespace stepd::storage::sqlite
