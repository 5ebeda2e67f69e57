#include "storage/postgres/postgres_reader.hpp"

#include <algorithm>

#include "storage/derivations.hpp"
#include "storage/key_holder.hpp"
#include "storage/postgres/batches/read_batch.hpp"
#include "storage/postgres/columns.hpp"
#include "storage/postgres/job_loading.hpp"

namespace stepd::storage {
namespace postgres {
namespace {

constexpr const char* select_key_line = R"(
SELECT held.job, held.content, coalesce(held.word, job.word),
  coalesce(held.settled_at, job.settled_at)
FROM (SELECT * FROM job_key WHERE short(key) = short($2) AND tenant = $1 AND NOT superseded
      ORDER BY job DESC LIMIT 1) AS held
  LEFT JOIN job ON job.id = held.job)";

/// Of the tables in the store's schema.
constexpr const char* select_store_facts = R"(
SELECT current_setting('server_version'),
  (SELECT sum(pg_total_relation_size(oid))::bigint FROM pg_class WHERE relkind = 'r'
     AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'commit_log'::regclass)),
  (SELECT count(DISTINCT coalesce(outermost, id)) FROM job WHERE attention),
  count(*) FILTER (WHERE reason <> 2), count(*) FILTER (WHERE reason = 2),
  (SELECT min(id) FROM job WHERE attention),
  (SELECT min(died_at) FROM letter WHERE state = 3 AND reason <> 2)
FROM letter WHERE state = 3)";
static_assert(static_cast<int>(DeadReason::no_instance) == 2);

/// One look into each index finds the next tenant. The kinds are those that users apply to a
/// tenant.
constexpr const char* select_tenant_lines = R"(
WITH RECURSIVE named (name, place) AS (
  SELECT $1, 0
  UNION ALL
  SELECT least((SELECT tenant FROM job WHERE tenant > named.name ORDER BY 1 LIMIT 1),
               (SELECT tenant FROM message WHERE tenant > named.name AND number > 0
                ORDER BY 1 LIMIT 1),
               (SELECT tenant FROM event WHERE tenant > named.name AND number > 0
                ORDER BY 1 LIMIT 1),
               (SELECT tenant FROM instance_state WHERE tenant > named.name ORDER BY 1 LIMIT 1),
               (SELECT first.tenant FROM unnest('{0, 1, 2, 4, 6}'::smallint[]) AS wanted (kind),
                  LATERAL (SELECT tenant FROM definition WHERE kind = wanted.kind
                           AND tenant > named.name AND deleted_at IS NULL
                           ORDER BY 1 LIMIT 1) AS first
                ORDER BY 1 LIMIT 1),
               CASE WHEN named.name < 'default' THEN 'default'::bytea END), place + 1
  FROM named WHERE name IS NOT NULL AND place < $2)
SELECT name, flagged.*, dead.*
FROM (SELECT * FROM named WHERE place > 0 AND name IS NOT NULL OFFSET 0) AS named,
  LATERAL (SELECT count(DISTINCT tree) FROM (
    SELECT coalesce(outermost, id) AS tree FROM job
    WHERE attention AND tenant BETWEEN named.name AND named.name
    ORDER BY tenant) AS its) AS flagged,
  LATERAL (SELECT count(*) FILTER (WHERE reason <> 2), count(*) FILTER (WHERE reason = 2) FROM (
    SELECT reason FROM letter WHERE state = 3 AND tenant BETWEEN named.name AND named.name
    ORDER BY tenant) AS its) AS dead
ORDER BY place)";

/// The words from 0 to 6 are those of unsettled jobs.
constexpr const char* select_oldest_unsettled = R"(
WITH RECURSIVE above (id) AS (
  SELECT origin FROM derived WHERE (SELECT settled_at IS NULL FROM job WHERE job.id = derived.job)
  UNION
  SELECT next.origin FROM above,
    LATERAL (SELECT origin FROM derived WHERE job = above.id OFFSET 0) AS next)
SELECT least(
  (SELECT min(oldest.id) FROM generate_series(0, 6) AS unsettled (word),
     LATERAL (SELECT id FROM job WHERE shown BETWEEN unsettled.word AND unsettled.word
              ORDER BY shown, id LIMIT 1) AS oldest),
  (SELECT min(first_job) FROM bundle), (SELECT min(id) FROM above)))";
static_assert(static_cast<int>(engine::JobWord::succeeded) == 7);

}  // namespace
}  // namespace postgres

using postgres::clamped;
using postgres::select_sql;

std::size_t PostgresReader::read_together(const ItemReads& items) {
  postgres::ConnectionPool* const pool = source_.pool();
  if (pool == nullptr || items.count < 2 || postgres::ReadBatch::current(pool) != nullptr) {
    return items.read_in_turn();
  }
  return postgres::ReadBatch(*pool, items).run();
}

std::optional<LoadedJob> PostgresReader::find(JobId id) {
  if (auto* const batch = postgres::ReadBatch::current(source_.pool())) return batch->find(id);
  postgres::ReadTransaction reading = source_.begin(postgres::Plans::generic);
  const postgres::JobLoading loading(reading.connection(), {&id, 1});
  reading.finish();
  std::vector<LoadedJob> jobs = loading.jobs();
  if (jobs.empty()) return std::nullopt;
  return std::move(jobs.front());
}

/// Rows of a removed job may be left for `expire`, so this and the next two look for the job first.
std::vector<engine::StoredRow> PostgresReader::journal(JobId id, std::uint64_t after,
                                                       std::size_t limit) {
  constexpr const char* select = R"(
    SELECT number, at, bytes FROM journal
    WHERE job = $1 AND number > $2 AND EXISTS (SELECT FROM job WHERE id = $1)
    ORDER BY number LIMIT $3)";
  std::vector<engine::StoredRow> rows;
  for (const postgres::Row& row : source_.query(select, id, clamped(after), clamped(limit))) {
    engine::StoredRow& stored = rows.emplace_back();
    row.read(0, stored.number, stored.at, stored.entries);
    engine::unseal(stored.entries, {id, stored.number});
  }
  return rows;
}

std::vector<engine::StepBlob> PostgresReader::blobs(JobId id, engine::StepIndex step) {
  constexpr const char* select = R"(
    SELECT step, phase, kind, key, bytes, checksum FROM step_blob
    WHERE job = $1 AND step = $2 AND EXISTS (SELECT FROM job WHERE id = $1)
    ORDER BY phase, kind, key)";
  std::vector<engine::StepBlob> blobs;
  for (const postgres::Row& row : source_.look_up(select, id, step)) {
    engine::StepBlob& blob = blobs.emplace_back();
    const int checksum = row.read(0, blob.step, blob.phase, blob.kind, blob.key, blob.bytes);
    verify(blob, row.get<StoredChecksum>(checksum));
  }
  return blobs;
}

std::vector<ChildLine> PostgresReader::children(JobId parent,
                                                const std::optional<ChildPlace>& after,
                                                std::size_t limit) {
  constexpr std::string_view rest = R"(,
      coalesce(child.word, (SELECT shown FROM job WHERE job.id = child.job))
    FROM child WHERE parent = $1 AND (step, short(key)) > ($2, short($3))
      AND EXISTS (SELECT FROM job WHERE id = $1)
    ORDER BY step, short(key) LIMIT $4)";
  const std::int64_t step = after ? std::int64_t{after->step} : -1;
  std::vector<ChildLine> lines;
  for (const postgres::Row& row :
       source_.query(select_sql(postgres::child_columns, rest), parent, step,
                     after ? after->key : std::string(), clamped(limit))) {
    ChildLine& line = lines.emplace_back(read_child(row));
    row.read(postgres::count_columns(postgres::child_columns), line.word);
  }
  return lines;
}

std::optional<ChildLine> PostgresReader::child(JobId parent, const ChildPlace& place) {
  constexpr std::string_view named =
      "FROM child WHERE parent = $1 AND step = $2 AND short(key) = short($3)";
  return read_first(
      source_.look_up(select_sql(postgres::child_columns, named), parent, place.step, place.key),
      postgres::read_child);
}

std::optional<JobId> PostgresReader::troubled_body(JobId outermost) {
  const postgres::Rows found = source_.look_up(R"(
    SELECT id FROM job WHERE attention AND outermost BETWEEN $1 AND $1
    ORDER BY outermost, id LIMIT 1)",
                                               outermost);
  return found.empty() ? std::nullopt : std::optional(found.front().get<JobId>(0));
}

std::vector<JobId> PostgresReader::unsettled_children(JobId parent, engine::StepIndex step) {
  std::vector<JobId> jobs;
  for (const postgres::Row& row :
       source_.query(std::string(postgres::unsettled_children_sql), parent, step)) {
    jobs.push_back(row.get<JobId>(0));
  }
  return jobs;
}

std::vector<ChildLine> PostgresReader::busy_children(StepOfJob step, TimePoint now) {
  // The word 3 is `waiting`. A job in a backlog or with a permit waits for a call (Q12, L1).
  constexpr const char* select = R"(
    SELECT key, job FROM child WHERE parent = $1 AND step = $2 AND word IS NULL
      AND (SELECT body.word <> 3 OR body.due <= $3 OR cardinality(body.needs) > 0
             OR (SELECT true FROM permit WHERE permit.job = body.id LIMIT 1)
           FROM job AS body WHERE body.id = child.job)
    ORDER BY key)";
  std::vector<ChildLine> lines;
  for (const postgres::Row& row : source_.query(select, step.job, step.step, now)) {
    lines.push_back({.step = step.step, .key = row.get<std::string>(0), .job = row.get<JobId>(1)});
  }
  return lines;
}

std::vector<ChildLine> PostgresReader::settled_children(JobId parent, engine::StepIndex step,
                                                        std::uint32_t after, std::size_t limit) {
  constexpr std::string_view settled = R"(
    FROM child WHERE parent = $1 AND step = $2 AND number > 0 AND number > $3
    ORDER BY number LIMIT $4)";
  return read_all(source_.look_up(select_sql(postgres::child_columns, settled), parent, step, after,
                                  clamped(limit)),
                  postgres::read_child);
}

std::optional<Duplicate> PostgresReader::job_of_key(const std::string& tenant,
                                                    const engine::SubmitKey& key, TimePoint now) {
  const postgres::Rows found = source_.query(postgres::select_key_line, tenant, key.key);
  if (found.empty()) return std::nullopt;
  KeyHolder holder = postgres::read_key_holder(found.front());
  if (gives_way(holder, key, now)) return std::nullopt;
  return std::move(holder.job);
}

std::vector<DerivedLine> PostgresReader::derived(JobId origin, std::size_t limit) {
  constexpr const char* select = R"(
    SELECT kind, job FROM (SELECT * FROM derived WHERE origin = $1 OFFSET 0) AS made
    ORDER BY job LIMIT $2)";
  std::vector<DerivedLine> lines;
  for (const postgres::Row& row : source_.look_up(select, origin, clamped(limit))) {
    DerivedLine& line = lines.emplace_back();
    row.read(0, line.kind, line.job);
  }
  return lines;
}

std::optional<JobId> PostgresReader::undo_of(JobId origin) { return last_undo(*this, origin); }

Facts PostgresReader::facts() {
  postgres::ReadTransaction reading = source_.begin();
  Facts facts{.place = postgres::describe(reading.connection().url())};
  std::string version;  // "15.4 (Debian 15.4-1)"
  reading.finish_with(postgres::select_store_facts)
      .front()
      .read(0, version, facts.bytes, facts.attention, facts.dead_letters, facts.early_letters,
            facts.oldest_attention, facts.oldest_dead_letter_at);
  facts.backend = "postgresql " + version.substr(0, version.find(' '));
  return facts;
}

std::vector<TenantLine> PostgresReader::tenants(const std::string& after, std::size_t limit) {
  std::vector<TenantLine> lines;
  for (const postgres::Row& row :
       source_.query(postgres::select_tenant_lines, after, clamped(limit))) {
    TenantLine& line = lines.emplace_back();
    row.read(0, line.name, line.attention, line.dead_letters, line.early_letters);
  }
  return lines;
}

std::optional<JobId> PostgresReader::oldest_unsettled() {
  return source_.query(postgres::select_oldest_unsettled).front().get<std::optional<JobId>>(0);
}

}  // namespace stepd::storage
