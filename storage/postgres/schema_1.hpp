#pragma once

#include <array>

/// Version 1 of the PostgreSQL schema, one statement each. Times and durations are microseconds,
/// enumerators their numbers, and strings `bytea`, because `text` refuses NUL.
///
/// An index entry holds 2,704 bytes and some strings have no limit, so they are indexed and
/// compared as `short(x)`.
///
/// A condition `IS NOT NULL` on a column that is never NULL keeps an index from queries that do not
/// restrict that column. If a table was empty when it was last analysed, all its indexes seem to
/// cost the same, and the planner might otherwise read a whole index to find one row.
namespace stepd::storage::postgres {

inline constexpr std::array schema_1_cluster{
    R"(CREATE FUNCTION short(whole bytea) RETURNS bytea LANGUAGE sql IMMUTABLE PARALLEL SAFE
       RETURN CASE WHEN length(whole) < 400 THEN whole
                   ELSE substring(whole FOR 368) || sha256(whole) END)",
    // One row. `mark` tells a restored dump from its original (D7).
    R"(CREATE TABLE store (
         schema_version integer NOT NULL, lineage bigint NOT NULL, mark text NOT NULL,
         moved_from bytea, was_joined boolean NOT NULL))",
    "CREATE TABLE era (first_job bigint PRIMARY KEY, name bigint NOT NULL)",
    R"(CREATE TABLE host (
         epoch bigint PRIMARY KEY,
         number smallint NOT NULL UNIQUE CHECK (number BETWEEN 0 AND 63),
         name bytea NOT NULL, place bytea NOT NULL, version bytea NOT NULL,
         configuration bytea NOT NULL, lease bigint NOT NULL, workers integer NOT NULL,
         schema_known integer NOT NULL, started_at bigint NOT NULL,
         beat bigint NOT NULL, beat_at bigint NOT NULL, calls_running bigint NOT NULL,
         draining boolean NOT NULL, settings_revision bigint NOT NULL,
         catalogue_revision bigint NOT NULL, catalogue bytea) WITH (fillfactor = 20))",
    R"(CREATE TABLE host_message (
         number bigint GENERATED ALWAYS AS IDENTITY, recipient bigint NOT NULL,
         sender bigint NOT NULL, body bytea NOT NULL, PRIMARY KEY (recipient, number)))",
    // `ordinal` counts the rows, while `number` may leap (N13). `server` is the time at which the
    // server started. `news` is NULL in a void row (N12).
    R"(CREATE TABLE commit_log (
         number bigint PRIMARY KEY, epoch bigint NOT NULL, server bigint NOT NULL,
         ordinal bigint NOT NULL, job_counts bigint[] NOT NULL, last_number bigint NOT NULL,
         highest_id bigint NOT NULL, definitions_revision bigint NOT NULL,
         settings_revision bigint NOT NULL, news bytea)
       WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000,
             toast_tuple_target = 8160))",
    // The rows after the one that a host has seen; for epoch 0, which is no host's, the last row.
    R"(CREATE FUNCTION read_log(me bigint, seen bigint, seen_epoch bigint, seen_server bigint)
       RETURNS SETOF commit_log LANGUAGE plpgsql STABLE
       SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off AS $$ BEGIN
         IF me = 0 THEN
           RETURN QUERY SELECT * FROM commit_log ORDER BY number DESC LIMIT 1;
         ELSIF NOT EXISTS (SELECT FROM commit_log
                           WHERE number = seen AND epoch = seen_epoch AND server = seen_server) THEN
           RAISE SQLSTATE 'SD002' USING MESSAGE = 'row ' || seen || ' of the commit log is gone: '
             'the database has lost commits in a failover or restore, or this host fell too far '
             'behind. Start stepd again';
         ELSIF NOT EXISTS (SELECT FROM host WHERE epoch = me) THEN
           RAISE SQLSTATE 'SD001' USING MESSAGE = 'this host (epoch ' || me || ') was buried, '
             'and other hosts take over its jobs. Start stepd again';
         ELSE
           RETURN QUERY SELECT * FROM commit_log WHERE number > seen ORDER BY number;
         END IF;
       END $$)",
    // The lock is that of `lock_store`. What follows it sees all earlier commits.
    R"(CREATE FUNCTION begin_write(me bigint, seen bigint, seen_epoch bigint, seen_server bigint)
       RETURNS SETOF commit_log LANGUAGE plpgsql AS $$ BEGIN
         PERFORM pg_advisory_xact_lock(1937007984, oid::integer)
           FROM pg_namespace WHERE nspname = current_schema();
         RETURN QUERY SELECT * FROM read_log(me, seen, seen_epoch, seen_server);
       END $$)",
};

inline constexpr std::array schema_1_jobs{
    // `word` is the head's, `shown` the one that lists and counts use (see JobLine). `needs` has
    // JobHead::needs first, then `also_needs`.
    R"(CREATE TABLE job (
         id bigint PRIMARY KEY CHECK (id > 0), tenant bytea NOT NULL, name bytea NOT NULL,
         key bytea NOT NULL, word smallint NOT NULL, shown smallint NOT NULL, due bigint,
         wait bigint NOT NULL, needs bytea[], attention boolean NOT NULL, settled_at bigint,
         priority smallint NOT NULL, target bigint NOT NULL, holder bigint,
         parent bigint, parent_step bigint, outermost bigint,
         made_by bytea, imported_at bigint,
         CHECK (settled_at IS NULL OR (due IS NULL AND holder IS NULL)))
       WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 50000))",
    R"(CREATE INDEX job_open ON job (tenant, priority, target, due, id)
       WHERE holder IS NULL AND due IS NOT NULL)",
    "CREATE INDEX job_held ON job (holder) WHERE holder IS NOT NULL",
    "CREATE INDEX job_shown ON job (shown, id) WHERE shown IS NOT NULL",
    "CREATE INDEX job_tenant ON job (tenant, id) WHERE tenant IS NOT NULL",
    "CREATE INDEX job_attention ON job (tenant, id) WHERE attention",
    "CREATE INDEX job_attention_id ON job (id) WHERE attention",
    "CREATE INDEX job_needs ON job (id) WHERE needs IS NOT NULL",
    "CREATE INDEX job_body ON job (parent) WHERE outermost IS NOT NULL",
    R"(CREATE INDEX job_settled ON job ((word = 7), (coalesce(imported_at, settled_at)))
       WHERE settled_at IS NOT NULL AND outermost IS NULL)",
    // Row 0 is the job's definition, so that updates of `job` do not copy it.
    R"(CREATE TABLE journal (
         job bigint NOT NULL, number bigint NOT NULL, at bigint NOT NULL, bytes bytea NOT NULL,
         PRIMARY KEY (job, number)))",
    R"(CREATE TABLE step_blob (
         job bigint NOT NULL, step bigint NOT NULL, phase smallint NOT NULL,
         kind smallint NOT NULL, key bytea NOT NULL, bytes bytea NOT NULL))",
    "CREATE UNIQUE INDEX step_blob_place ON step_blob (job, step, phase, kind, short(key))",
    "CREATE TABLE job_tag (job bigint NOT NULL, tenant bytea NOT NULL, tag bytea NOT NULL)",
    "CREATE UNIQUE INDEX job_tag_job ON job_tag (job, short(tag))",
    R"(CREATE INDEX job_tag_search ON job_tag (short(tag), tenant, job)
       WHERE short(tag) IS NOT NULL)",
    // `word` and `settled_at` are set once the job is gone. The highest job that is not
    // `superseded`
    // holds the key: a later job of another host may have a lower id.
    R"(CREATE TABLE job_key (
         tenant bytea NOT NULL, key bytea NOT NULL, job bigint NOT NULL, content bytea NOT NULL,
         word smallint, settled_at bigint, superseded boolean NOT NULL DEFAULT false))",
    "CREATE UNIQUE INDEX job_key_name ON job_key (short(key), tenant, job)",
    "CREATE INDEX job_key_gone ON job_key (settled_at) WHERE settled_at IS NOT NULL",
    R"(CREATE TABLE derived (
         origin bigint NOT NULL, request bytea NOT NULL, kind smallint NOT NULL,
         job bigint NOT NULL, content bytea NOT NULL))",
    "CREATE UNIQUE INDEX derived_request ON derived (origin, short(request))",
    "CREATE INDEX derived_job ON derived (job)",
    R"(CREATE TABLE reliance (
         origin bigint NOT NULL, job bigint NOT NULL, PRIMARY KEY (origin, job)))",
    "CREATE INDEX reliance_job ON reliance (job)",
    // A removed job whose bodies or rows of children are left for `expire`.
    "CREATE TABLE removed_parent (job bigint PRIMARY KEY)",
    R"(CREATE TABLE brood (
         parent bigint NOT NULL, step bigint NOT NULL, spawned bigint NOT NULL,
         settled bigint NOT NULL, unsuccessful bigint NOT NULL, beyond bigint,
         turned_back boolean NOT NULL, PRIMARY KEY (parent, step)))",
    // `number` is 0 and `word` NULL until the child has settled.
    R"(CREATE TABLE child (
         parent bigint NOT NULL, step bigint NOT NULL, key bytea NOT NULL, job bigint NOT NULL,
         number bigint NOT NULL, word smallint, output bytea,
         error_code bytea, error_message bytea, error_details bytea))",
    "CREATE UNIQUE INDEX child_name ON child (parent, step, short(key))",
    "CREATE INDEX child_settled ON child (parent, step, number) WHERE number > 0",
};

inline constexpr std::array schema_1_messages{
    R"(CREATE TABLE event (
         number bigint PRIMARY KEY, tenant bytea NOT NULL, id bytea NOT NULL, key bytea NOT NULL,
         data bytea NOT NULL, at bigint NOT NULL, addressee bigint, sender bigint,
         given_to bigint, step bigint NOT NULL, call bigint NOT NULL, recorded boolean NOT NULL))",
    "CREATE UNIQUE INDEX event_id ON event (tenant, short(id)) WHERE short(id) IS NOT NULL",
    R"(CREATE INDEX event_kept ON event (tenant, short(key), coalesce(addressee, 0), number)
       WHERE given_to IS NULL)",
    "CREATE INDEX event_given ON event (given_to) WHERE given_to IS NOT NULL AND NOT recorded",
    R"(CREATE INDEX event_tenant ON event (tenant, number)
       WHERE tenant IS NOT NULL AND number IS NOT NULL)",
    "CREATE INDEX event_at ON event (at)",
    R"(CREATE TABLE event_wait (
         job bigint NOT NULL, step bigint NOT NULL, number bigint NOT NULL, tenant bytea NOT NULL,
         key bytea NOT NULL, call bigint NOT NULL, outermost bigint, PRIMARY KEY (job, step)))",
    R"(CREATE INDEX event_wait_body ON event_wait (outermost, short(key), number)
       WHERE outermost IS NOT NULL)",
    "CREATE INDEX event_wait_key ON event_wait (tenant, short(key), number) WHERE key <> ''",
    // `body` is empty once it has expired; only then does `letters` hold their count.
    R"(CREATE TABLE message (
         number bigint PRIMARY KEY, tenant bytea NOT NULL, id bytea NOT NULL, type bytea NOT NULL,
         correlation bytea NOT NULL, body bytea NOT NULL, headers bytea NOT NULL,
         at bigint NOT NULL, sender bigint, recipient bytea NOT NULL, chain bigint NOT NULL,
         may_repeat boolean NOT NULL, letters bigint NOT NULL,
         keyed_by_id boolean NOT NULL DEFAULT true))",
    R"(CREATE INDEX message_tenant ON message (tenant, number)
       WHERE tenant IS NOT NULL AND number IS NOT NULL)",
    "CREATE UNIQUE INDEX message_id ON message (tenant, short(id)) WHERE short(id) IS NOT NULL",
    R"(CREATE INDEX message_correlation ON message (tenant, short(correlation), number)
       WHERE short(correlation) IS NOT NULL)",
    "CREATE INDEX message_at ON message ((body = ''), at)",
    // `tenant` is that of the message; it is set at least while the letter is dead.
    R"(CREATE TABLE letter (
         number bigint PRIMARY KEY, message bigint NOT NULL, subscriber bytea NOT NULL,
         starts boolean NOT NULL, state smallint NOT NULL, job bigint, given_call bigint,
         reason smallint NOT NULL, awaits bytea NOT NULL, error_code bytea NOT NULL,
         error_message bytea NOT NULL, error_details bytea NOT NULL, died_at bigint,
         replayed boolean NOT NULL, keys_spent boolean NOT NULL, tenant bytea))",
    "CREATE INDEX letter_message ON letter (message, number) WHERE message IS NOT NULL",
    "CREATE INDEX letter_open ON letter (job, state, number) WHERE state <> 2",
    "CREATE INDEX letter_dead ON letter (tenant, number) INCLUDE (reason) WHERE state = 3",
    "CREATE INDEX letter_died ON letter (died_at) WHERE state = 3",
    "CREATE INDEX letter_early ON letter (short(subscriber), short(awaits)) WHERE awaits <> ''",
    R"(CREATE TABLE bundle (
         message bigint NOT NULL, first_job bigint NOT NULL, last_job bigint NOT NULL,
         letters bigint NOT NULL, bytes bytea NOT NULL, PRIMARY KEY (message, first_job)))",
    R"(CREATE TABLE instance (
         tenant bytea NOT NULL, saga bytea NOT NULL, correlation bytea NOT NULL,
         job bigint NOT NULL, ended_at bigint))",
    "CREATE UNIQUE INDEX instance_name ON instance (tenant, short(saga), short(correlation))",
    "CREATE INDEX instance_ended ON instance (ended_at) WHERE ended_at IS NOT NULL",
    R"(CREATE TABLE observation (
         job bigint NOT NULL, tenant bytea NOT NULL, saga bytea NOT NULL, type bytea NOT NULL,
         value bytea NOT NULL))",
    "CREATE INDEX observation_job ON observation (job)",
    "CREATE INDEX observation_value ON observation (tenant, short(saga), short(type), "
    "short(value))",
    // `number` gives the order in which they were made.
    R"(CREATE TABLE subscription (
         number bigint NOT NULL, tenant bytea NOT NULL, subscriber bytea NOT NULL,
         type bytea NOT NULL, starts boolean NOT NULL, joins boolean NOT NULL,
         restarts boolean NOT NULL, only_there boolean NOT NULL, named_by bytea NOT NULL,
         observed_in bytea NOT NULL, workflow bytea NOT NULL, saga boolean NOT NULL,
         once boolean NOT NULL, by_plugin boolean NOT NULL, silenced boolean NOT NULL))",
    "CREATE UNIQUE INDEX subscription_name ON subscription (tenant, short(subscriber), "
    "short(type))",
};

inline constexpr std::array schema_1_limits{
    // The columns from `writes` on are a schedule's progress.
    R"(CREATE TABLE definition (
         tenant bytea NOT NULL, kind smallint NOT NULL, name bytea NOT NULL,
         version bigint NOT NULL, content bytea NOT NULL, applied boolean NOT NULL,
         at bigint NOT NULL, deleted_at bigint, paused boolean NOT NULL,
         writes bigint NOT NULL, due bigint, last_at bigint, last_job bigint,
         unbroken_since bigint, missed bigint NOT NULL, error bytea NOT NULL))",
    "CREATE UNIQUE INDEX definition_key ON definition (kind, tenant, short(name), version)",
    "CREATE INDEX definition_due ON definition (due) WHERE due IS NOT NULL",
    R"(CREATE INDEX definition_troubled ON definition (kind)
       WHERE (missed > 0 OR error <> '') AND deleted_at IS NULL)",
    R"(CREATE TABLE semaphore_policy (
         tenant bytea NOT NULL, kind smallint NOT NULL, name bytea NOT NULL,
         concurrency bigint NOT NULL, spacing bigint NOT NULL, burst bigint NOT NULL,
         breaker_failures bigint NOT NULL, breaker_pause bigint NOT NULL,
         key_concurrency bigint NOT NULL, key_spacing bigint NOT NULL, key_burst bigint NOT NULL,
         key_breaker_failures bigint NOT NULL, key_breaker_pause bigint NOT NULL,
         paused boolean NOT NULL, PRIMARY KEY (tenant, kind, name)))",
    // The overall semaphore has `has_key` false and an empty `key`; likewise a permit without a
    // key.
    R"(CREATE TABLE semaphore (
         tenant bytea NOT NULL, kind smallint NOT NULL, name bytea NOT NULL,
         has_key boolean NOT NULL, key bytea NOT NULL,
         waiting bigint NOT NULL, waiting_first bigint NOT NULL, granted bigint NOT NULL,
         used bigint NOT NULL, waiting_for_keys bigint NOT NULL, contending bigint NOT NULL,
         full_at bigint NOT NULL, failures bigint NOT NULL, failed_at bigint NOT NULL,
         open boolean NOT NULL, trial bigint NOT NULL, due bigint) WITH (fillfactor = 50))",
    "CREATE UNIQUE INDEX semaphore_name ON semaphore (tenant, kind, name, has_key, short(key))",
    "CREATE INDEX semaphore_due ON semaphore (due) WHERE due IS NOT NULL",
    "CREATE INDEX semaphore_open ON semaphore (tenant, kind, name, has_key, short(key)) WHERE open",
    R"(CREATE TABLE permit (
         job bigint NOT NULL, slot bigint NOT NULL, ticket bigint NOT NULL,
         tenant bytea NOT NULL, kind smallint NOT NULL, name bytea NOT NULL,
         has_key boolean NOT NULL, key bytea NOT NULL, state smallint NOT NULL,
         since bigint NOT NULL, turn bigint NOT NULL, first boolean NOT NULL,
         patient boolean NOT NULL, cancelled boolean NOT NULL, PRIMARY KEY (job, slot))
       WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000))",
    R"(CREATE INDEX permit_overall ON permit (tenant, kind, name, state, (NOT first), turn, ticket)
       WHERE state > 0)",
    R"(CREATE INDEX permit_key ON permit
       (tenant, kind, name, short(key), state, (NOT first), turn, ticket) WHERE has_key)",
};

}  // namespace stepd::storage::postgres
