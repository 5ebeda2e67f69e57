#pragma once

#include <array>

namespace stepd::storage::postgres {

/// These tables have no primary key, because their long strings are indexed by a digest. Without a
/// replica identity, a publication makes PostgreSQL refuse their updates and deletes. The
/// statements are the first part of version 4, and can be repeated.
inline constexpr std::array replica_identities{
    "ALTER TABLE store REPLICA IDENTITY FULL",
    "ALTER TABLE step_blob REPLICA IDENTITY FULL",
    "ALTER TABLE job_tag REPLICA IDENTITY FULL",
    "ALTER TABLE job_key REPLICA IDENTITY FULL",
    "ALTER TABLE derived REPLICA IDENTITY FULL",
    "ALTER TABLE child REPLICA IDENTITY FULL",
    "ALTER TABLE instance REPLICA IDENTITY FULL",
    "ALTER TABLE observation REPLICA IDENTITY FULL",
    "ALTER TABLE subscription REPLICA IDENTITY FULL",
    "ALTER TABLE definition REPLICA IDENTITY FULL",
    "ALTER TABLE semaphore REPLICA IDENTITY FULL",
};

inline constexpr std::array schema_4{
    // A host that cannot write says why, and another host makes it give way (N16).
    R"(ALTER TABLE host ADD COLUMN write_trouble bytea,
         ADD COLUMN gives_way boolean NOT NULL DEFAULT false)",
    // The lock belongs to the schema of the tables, also if another comes first in the search path.
    R"(CREATE OR REPLACE FUNCTION begin_write(me bigint, seen bigint, seen_epoch bigint,
                                              seen_server bigint)
       RETURNS SETOF commit_log LANGUAGE plpgsql AS $$ BEGIN
         PERFORM pg_advisory_xact_lock(1937007984, relnamespace::integer)
           FROM pg_class WHERE oid = 'commit_log'::regclass;
         RETURN QUERY SELECT * FROM read_log(me, seen, seen_epoch, seen_server);
       END $$)",
    // A schedule counts its skipped firings, and knows whether an edit has changed its instants.
    R"(ALTER TABLE definition ADD COLUMN skipped bigint NOT NULL DEFAULT 0,
         ADD COLUMN retimed boolean NOT NULL DEFAULT false)",
    // The rows that exist have no checksum (storage/checksums.hpp).
    "ALTER TABLE event ADD COLUMN checksum bigint",
    "ALTER TABLE message ADD COLUMN checksum bigint",
    "ALTER TABLE step_blob ADD COLUMN checksum bigint",
    "ALTER TABLE child ADD COLUMN checksum bigint",
    "ALTER TABLE definition ADD COLUMN checksum bigint",
    "DROP INDEX definition_troubled",
    R"(CREATE INDEX definition_troubled ON definition (kind)
       WHERE (missed > 0 OR skipped > 0 OR error <> '') AND deleted_at IS NULL)",
    // The events of a DTM transaction of release a7f0a74 last until its job settles (Y4).
    R"(UPDATE event SET sender = job.id, addressee = job.id
       FROM job, unnest(ARRAY['', '/progress']::bytea[]) AS suffix
       WHERE job.settled_at IS NULL AND job.tenant = 'default' AND job.key LIKE 'dtm/%'
         AND job.name IN ('dtm.tcc', 'dtm.xa', 'dtm.workflow') AND event.tenant = job.tenant
         AND event.key = job.key || suffix AND event.sender IS NULL AND event.addressee IS NULL)",
    // Waiters go by rank (`rank_of`), and keys take turns in rounds. Earlier ones are in round 0.
    "DROP INDEX permit_overall, permit_key",
    R"(ALTER TABLE permit ADD COLUMN round bigint NOT NULL DEFAULT 0,
         ADD COLUMN passed_at bigint NOT NULL DEFAULT 0,
         ADD COLUMN attempts bigint NOT NULL DEFAULT 0,
         ADD COLUMN rank bigint GENERATED ALWAYS AS (
           turn - since + CASE WHEN first THEN 0 ELSE 10000000000000 END) STORED)",
    R"(CREATE INDEX permit_overall ON permit
       (tenant, kind, name, state, rank, round, passed_at, turn, ticket) WHERE state > 0)",
    R"(CREATE INDEX permit_key ON permit
       (tenant, kind, name, short(key), state, rank, round, passed_at, turn, ticket)
       WHERE has_key)",
};

}  // namespace stepd::storage::postgres
