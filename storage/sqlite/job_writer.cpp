#include "storage/sqlite/job_writer.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "storage/checksums.hpp"
#include "storage/sqlite/key_lookup.hpp"
#include "storage/sqlite/needed_jobs.hpp"
#include "storage/storable.hpp"

namespace stepd::storage::sqlite {
namespace {

using engine::StepBlob;

constexpr std::string_view insert_key =
    "INSERT INTO job_key (key, tenant, job, content) VALUES (?, ?, ?, ?)";

constexpr std::string_view insert_job = R"sql(
INSERT INTO job (id, word, due, wait, needs, attention, settled_at, tenant, name, key, accepted_at,
  first_row, definition, parent, parent_step, priority, made_by)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?))sql";

constexpr std::string_view select_standing = R"sql(
SELECT word, coalesce((SELECT max(row) FROM journal WHERE journal.job = job.id), 1), last_rows
FROM job WHERE id = ?)sql";

constexpr std::string_view update_head = R"sql(
UPDATE job SET word = ?, due = ?, wait = ?, priority = ?, settled_at = ?, needs = ?, attention = ?
WHERE id = ?)sql";

// What leaves columns alone leaves their indexes alone, too.
constexpr std::string_view update_plain_head =
    "UPDATE job SET word = ?, due = ?, wait = ?, priority = ?, settled_at = ? WHERE id = ?";

constexpr std::string_view update_due =
    "UPDATE job SET due = ?, wait = ?, priority = ? WHERE id = ?";

constexpr std::string_view settle_plain_head = R"sql(
UPDATE job SET word = ?, due = ?, wait = ?, priority = ?, settled_at = ?, last_rows = ?
WHERE id = ?)sql";

constexpr std::string_view replace_checkpoint = R"sql(
REPLACE INTO step_blob (job, step, phase, kind, key, bytes, checksum)
VALUES (?, ?, ?, 0, '', ?, ?))sql";

constexpr std::string_view insert_memo = R"sql(
INSERT INTO step_blob (job, step, phase, kind, key, bytes, checksum) VALUES (?, ?, ?, 1, ?, ?, ?)
ON CONFLICT DO NOTHING)sql";

constexpr std::string_view delete_job = R"sql(
DELETE FROM job WHERE id = ?
RETURNING key, tenant, word, settled_at, parent, needs, priority, has_log)sql";

constexpr std::string_view insert_tag = R"sql(
INSERT INTO job_tag (tenant, tag, job) SELECT tenant, ?2, id FROM job WHERE id = ?1
ON CONFLICT DO NOTHING)sql";

constexpr std::string_view delete_tags = "DELETE FROM job_tag WHERE job = ?";

constexpr std::string_view delete_blobs = "DELETE FROM step_blob WHERE job = ?";

constexpr std::string_view settle_key =
    "UPDATE job_key SET word = ?, settled_at = ? WHERE key = ? AND tenant = ? AND job = ?";

constexpr std::string_view raise_highest_removed =
    "UPDATE host SET highest_removed = ?1 WHERE highest_removed < ?1";

// What is due already is passed by, so that jobs that wait for their turn cost nothing here.
constexpr std::string_view move_waits = R"sql(
UPDATE job INDEXED BY job_open SET due = min(due + ?2, ?1 + wait)
WHERE settled_at IS NULL AND priority = ?3 AND tenant = ?4 AND due > ?1 - max(?2, 0)
  AND wait > 0 AND due <> min(due + ?2, ?1 + wait))sql";

// These were due at once, by a clock that was ahead of today's. A job that does wait for an instant
// is only set aside again.
constexpr std::string_view hurry_due = R"sql(
UPDATE job INDEXED BY job_open SET due = ?1
WHERE settled_at IS NULL AND priority = ?2 AND tenant = ?3 AND due > ?1 AND wait = 0 AND (
  word IN (1, 2, 6)
  OR EXISTS (SELECT 1 FROM letter WHERE letter.job = job.id AND state < 2)
  OR EXISTS (SELECT 1 FROM event WHERE given_to = job.id AND given_to IS NOT NULL AND recorded = 0)
  OR EXISTS (SELECT 1 FROM permit
    WHERE permit.job = job.id AND stage >= 2 AND (used = 0 OR cancelled = 1))
  OR EXISTS (SELECT 1 FROM brood WHERE parent = job.id)
  OR EXISTS (SELECT 1 FROM child WHERE child.job = job.id AND discarded = 1)
  OR EXISTS (SELECT 1 FROM brood WHERE brood.parent = job.parent AND cancelled = 1)))sql";

constexpr std::string_view clear_attention =
    "UPDATE job SET attention = 0 WHERE id = ? AND attention = 1";

// That of the starter is asked first, for speed: it may have a great many.
std::string select_expired(const std::string& words) {
  return R"sql(
SELECT id FROM job AS settled INDEXED BY job_word
WHERE word <> 1 AND word <> 2 AND word IN )sql" +
         words + R"sql( AND settled_at < ? AND +attention = 0 AND NOT EXISTS (
    SELECT 1 FROM job AS starter WHERE starter.id = settled.parent AND starter.settled_at IS NULL)
  AND NOT EXISTS (SELECT 1 FROM body_job WHERE body_job.job = settled.id)
  AND NOT EXISTS ()sql" +
         std::string(select_needing) + ")\nLIMIT ?";
}

std::string select_expired_imports(const std::string& succeeded) {
  return R"sql(
SELECT id FROM imported_job CROSS JOIN job AS settled ON settled.id = imported_job.job
WHERE succeeded = )sql" +
         succeeded + " AND at < ? AND NOT EXISTS (" + std::string(select_needing) + ")\nLIMIT ?";
}

constexpr std::string_view expire_keys = R"sql(
DELETE FROM job_key WHERE (key, tenant, job) IN (
  SELECT key, tenant, job FROM job_key WHERE settled_at >= ? AND settled_at < ? LIMIT ?)
RETURNING tenant, key)sql";

constexpr std::string_view add_count = "UPDATE word SET jobs = jobs + ? WHERE code = ?";

constexpr std::string_view select_outline = R"sql(
SELECT word, settled_at, (SELECT at FROM imported_job WHERE imported_job.job = ?1), parent,
  EXISTS (SELECT 1 FROM body_job WHERE body_job.job = ?1), attention
FROM job WHERE id = ?1)sql";

constexpr std::string_view select_derived_rows =
    "SELECT request_id, kind, job, content FROM derived_job WHERE origin = ?";

constexpr std::string_view select_undone_by =
    "SELECT origin FROM derived_job INDEXED BY derived_job_undoes WHERE job = ? AND kind = 1";

constexpr std::string_view insert_derived =
    "INSERT INTO derived_job (origin, request_id, kind, job, content) "
    "VALUES (?, ?, ?, ?, nullif(?, x''))";

constexpr std::string_view copy_compensation_blobs = R"sql(
INSERT INTO step_blob (job, step, phase, kind, key, bytes, checksum)
SELECT ?2, step, phase, kind, key, bytes, checksum FROM step_blob WHERE job = ?1 AND phase = 2)sql";

constexpr std::string_view share_key = R"sql(
INSERT INTO job_key (key, tenant, job, content)
SELECT job_key.key, job_key.tenant, ?2, job_key.content
FROM job CROSS JOIN job_key
  ON job_key.key = job.key AND job_key.tenant = job.tenant AND job_key.job = job.id
WHERE job.id = ?1)sql";

constexpr std::string_view copy_key =
    "UPDATE job SET key = origin.key FROM job AS origin WHERE origin.id = ?1 AND job.id = ?2";

constexpr std::string_view insert_kept_from =
    "INSERT INTO kept_from (job, rerun) VALUES (?, ?) ON CONFLICT DO NOTHING";

constexpr std::string_view select_relying_on =
    "SELECT rerun FROM kept_from WHERE job = ? ORDER BY rerun";

constexpr std::string_view delete_kept_from = "DELETE FROM kept_from WHERE job = ?";

constexpr std::string_view delete_derived = "DELETE FROM derived_job WHERE origin = ?";

}  // namespace

JobWriter::JobWriter(Database& database)
    : database_(database),
      broods_(database),
      journal_(database),
      exchange_(database),
      letters_(database),
      kept_(database),
      logs_(database),
      pieces_(database),
      key_holder_(database, select_key_holder),
      insert_key_(database, insert_key),
      insert_job_(database, insert_job),
      standing_(database, select_standing),
      update_head_(database, update_head),
      update_plain_head_(database, update_plain_head),
      update_due_(database, update_due),
      settle_plain_head_(database, settle_plain_head),
      replace_checkpoint_(database, replace_checkpoint),
      insert_memo_(database, insert_memo),
      delete_job_(database, delete_job),
      insert_tag_(database, insert_tag),
      delete_tags_(database, delete_tags),
      delete_blobs_(database, delete_blobs),
      settle_key_(database, settle_key),
      raise_highest_removed_(database, raise_highest_removed),
      move_waits_(database, sqlite::move_waits),
      hurry_due_(database, hurry_due),
      clear_attention_(database, sqlite::clear_attention),
      due_(database, claimed_),
      types_(database, claimed_),
      expired_succeeded_(database, select_expired("(7)")),
      expired_unsuccessful_(database, select_expired("(8, 9, 10, 11)")),
      expired_succeeded_imports_(database, select_expired_imports("1")),
      expired_unsuccessful_imports_(database, select_expired_imports("0")),
      expire_keys_(database, expire_keys),
      add_count_(database, add_count),
      outline_(database, select_outline),
      derived_(database, select_derived_rows),
      undone_by_(database, select_undone_by),
      insert_derived_(database, insert_derived),
      copy_compensation_blobs_(database, sqlite::copy_compensation_blobs),
      share_key_(database, sqlite::share_key),
      copy_key_(database, copy_key),
      move_events_(database, "UPDATE event SET job = ?2 WHERE job = ?1 AND given_to IS NULL"),
      insert_kept_from_(database, insert_kept_from),
      relying_on_(database, select_relying_on),
      delete_kept_from_(database, delete_kept_from),
      delete_derived_(database, delete_derived) {}

std::optional<Duplicate> JobWriter::duplicate_of(const NewJob& job) {
  if (!job.key) return std::nullopt;
  return answer_to_key(holder_of_key(key_holder_, job.tenant, job.key->key), job,
                       [this](std::int64_t digest) { return letters_.expired_uses(digest); });
}

std::optional<JobOutline> JobWriter::outline(JobId id) {
  Rows found = outline_.query(id.value);
  if (!found.next()) return std::nullopt;
  const auto parent = found.maybe_integer(3);
  return JobOutline{
      word_of(found.integer(0)),       settled_time(found.maybe_integer(1)),
      time_of(found.maybe_integer(2)), parent ? std::optional(JobId{*parent}) : std::nullopt,
      found.integer(4) != 0,           found.integer(5) != 0};
}

std::vector<DerivedRow> JobWriter::derived(JobId origin) {
  std::vector<DerivedRow> rows;
  for (Rows found = derived_.query(origin.value); found.next();) {
    const auto kind = static_cast<engine::Origin::Kind>(found.integer(1));
    rows.push_back({found.bytes(0), kind, {found.integer(2)}, {found.bytes(3)}});
  }
  return rows;
}

std::optional<JobId> JobWriter::undone_by(JobId undo) {
  return first_job_in(undone_by_.query(undo.value));
}

std::vector<JobId> JobWriter::relying_on(JobId origin) {
  return jobs_in(relying_on_.query(origin.value));
}

void JobWriter::insert(const NewJob& job) {
  const auto key = job.key ? std::optional<std::string_view>{job.key->key} : std::nullopt;
  insert_job_.run(
      job.id.value, code_of(job.head.word), column(job.head.due), job.head.wait.count(),
      job.head.needs, std::int64_t{job.head.attention}, column(job.head.settled_at), job.tenant,
      job.name, key, column(job.at), Bytes{engine::sealed(job.first_row, {job.id, 1})},
      Bytes{engine::sealed(job.definition, {job.id, 0})},
      job.parent ? std::optional(job.parent->job.value) : std::nullopt,
      job.parent ? std::optional<std::int64_t>(job.parent->step) : std::nullopt,
      std::int64_t{job.head.priority},
      job.derivation ? std::optional<std::string_view>(job.derivation->request_id) : std::nullopt);
  if (!job.head.needs.empty()) types_.insert(job);
  for (const std::string& tag : job.tags) insert_tag_.run(job.id.value, tag);
  if (job.outermost) kept_.add_body(job);
  if (job.derivation) {
    const engine::Derivation& from = *job.derivation;
    insert_derived_.run(from.origin.value, from.request_id, static_cast<std::int64_t>(from.kind),
                        job.id.value, Bytes{from.content.bytes});
    for (const JobId kept : from.relies_on) insert_kept_from_.run(kept.value, job.id.value);
  }
  if (job.key) {
    insert_key_.run(job.key->key, job.tenant, job.id.value, Bytes{job.key->content.bytes});
  }
  count(job.head.word, 1);
  if (job.claimed && !engine::is_settled(job.head.word)) {
    Standing made{.last_row = 1, .is_known_body = job.parent && job.outermost};
    made.take(job.head);
    claimed_.put(job.id, made);
  } else if (job.head.due) {
    due_.note(job.id, job.head.target);
  }
}

void JobWriter::insert(const engine::ImportedJob& job, TimePoint now) {
  insert(NewJob{.id = job.id,
                .tenant = job.tenant,
                .name = job.name,
                .head = job.head,
                .at = job.rows.front().at,
                .definition = job.definition,
                .first_row = job.rows.front().entries,
                .parent = job.parent,
                .tags = job.tags});
  for (const engine::StoredRow& row : std::span(job.rows).subspan(1)) {
    journal_.add({.job = job.id, .row = row.number, .at = row.at, .entries = row.entries}, false);
  }
  kept_.add_imported(job, now);
}

void JobWriter::copy_compensation_blobs(JobId origin, JobId undo) {
  copy_compensation_blobs_.run(origin.value, undo.value);
}

void JobWriter::share_key(JobId origin, JobId rerun) {
  share_key_.run(origin.value, rerun.value);
  copy_key_.run(origin.value, rerun.value);
}

std::optional<Standing> JobWriter::standing(JobId id) {
  if (const Standing* claimed = claimed_.find(id)) return *claimed;
  Rows found = standing_.query(id.value);
  if (!found.next()) return std::nullopt;
  return Standing{
      .last_row = std::max(static_cast<std::uint64_t>(found.integer(1)), last_in(found.view(2))),
      .word = word_of(found.integer(0))};
}

ChangeResult JobWriter::apply(const Change& change, Exchange& exchange) {
  const auto before = standing(change.job);
  if (!before) return Conflict{};
  if (change.row != 0 && change.row != before->last_row + 1) return Conflict{};
  if (!exchange.allows(change)) return Conflict{};
  Standing after = *before;
  after.last_row = std::max(before->last_row, change.row);
  require_storable(change, after.last_row);
  if (change.remove) return remove_unless_needed(change, *before);

  if (change.replacement) replace_record(change.job, *change.replacement);
  const bool is_held = claimed_.find(change.job) != nullptr;
  write_record(change, *before, is_held);
  if (change.head) after.take(*change.head);
  for (const std::string& tag : change.tags) insert_tag_.run(change.job.value, tag);
  for (const StepBlob& blob : change.blobs) write_blob(change.job, blob);
  count(shown_word(before->word, before->last_row), -1);
  count(shown_word(after.word, after.last_row), 1);
  const bool leaves = change.release || engine::is_settled(after.word);
  if (is_held && leaves) claimed_.drop(change.job);
  if (is_held && !leaves) claimed_.put(change.job, after);
  const bool is_left_open = (change.release || !is_held) && !engine::is_settled(after.word);
  if (is_left_open) due_.note(change.job, change.head ? change.head->target : 0);
  if (engine::is_settled(after.word)) due_.drop_target(change.job);
  if (is_left_open && after.stands_out) types_.note(change.job);
  exchange.apply(change);
  return Committed{};
}

void JobWriter::replace_record(JobId id, const engine::ReplacementRecord& record) {
  journal_.remove(id);
  Statement(database_, "DELETE FROM wait WHERE job = ?").run(id.value);
  Statement(database_,
            "UPDATE job SET definition = ?, first_row = ?, last_rows = NULL WHERE id = ?")
      .run(Bytes{engine::sealed(record.definition, {id, 0})},
           Bytes{engine::sealed(record.first_row, {id, 1})}, id.value);
}

/// The row and the head: the last rows of a job that settles with nothing of note go into its own.
void JobWriter::write_record(const Change& change, const Standing& before, bool is_claimed) {
  const bool settles = change.head && engine::is_settled(change.head->word);
  if (engine::is_settled(before.word)) journal_.reopen(change.job);
  if (is_claimed && settles && !before.stands_out && !stands_out(*change.head)) {
    const std::string last_rows = journal_.add_last(change);
    if (!last_rows.empty()) {
      const engine::JobHead& head = *change.head;
      settle_plain_head_.run(code_of(head.word), column(head.due), head.wait.count(),
                             std::int64_t{head.priority}, settled_column(change, before),
                             Bytes{last_rows}, change.job.value);
      return;
    }
  } else {
    journal_.add(change, is_claimed && !settles && !change.release);
  }
  if (change.head) write_head(change.job, *change.head, before, settled_column(change, before));
}

/// See KeptJobs. Adding the offset afterwards would write the job's definition once more.
std::optional<std::int64_t> JobWriter::settled_column(const Change& change,
                                                      const Standing& before) {
  if (!change.head || !change.head->settled_at) return std::nullopt;
  const std::int64_t settled_at = column(*change.head->settled_at);
  const bool may_be_kept = change.for_parent || engine::is_settled(before.word);
  const bool is_kept = may_be_kept && (before.is_known_body || kept_.contains(change.job));
  return is_kept && !has_kept_offset(settled_at) ? settled_at + kept_offset : settled_at;
}

void JobWriter::write_head(JobId id, const engine::JobHead& head, const Standing& before,
                           std::optional<std::int64_t> settled_at) {
  const bool is_plain = !before.stands_out && !stands_out(head);
  if (is_plain && head.word == before.word && !head.settled_at) {
    update_due_.run(column(head.due), head.wait.count(), std::int64_t{head.priority}, id.value);
    return;
  }
  if (is_plain) {
    update_plain_head_.run(code_of(head.word), column(head.due), head.wait.count(),
                           std::int64_t{head.priority}, settled_at, id.value);
    return;
  }
  types_.replace(id, head);
  update_head_.run(code_of(head.word), column(head.due), head.wait.count(),
                   std::int64_t{head.priority}, settled_at, head.needs,
                   std::int64_t{head.attention}, id.value);
  if (head.attention || before.may_be_flagged) kept_.set_attention(id, head.attention);
}

void JobWriter::write_blob(JobId id, const StepBlob& blob) {
  const auto step = static_cast<std::int64_t>(blob.step);
  const auto phase = static_cast<std::int64_t>(blob.phase);
  switch (blob.kind) {
    case StepBlob::Kind::checkpoint:
      replace_checkpoint_.run(id.value, step, phase, Bytes{blob.bytes}, checksum_of(blob));
      break;
    case StepBlob::Kind::memo:
      insert_memo_.run(id.value, step, phase, blob.key, Bytes{blob.bytes}, checksum_of(blob));
      break;
  }
}

/// As `engine::end_after_leap` says.
void JobWriter::move_waits(TimePoint now, engine::Duration leap) {
  due_.forget();
  for (const auto& [group, earliest] : due_.scan()) {
    const std::int64_t priority = group.second;
    move_waits_.run(column(now), leap.count(), priority, group.first);
    if (leap <= engine::Duration::zero()) hurry_due_.run(column(now), priority, group.first);
  }
}

std::size_t JobWriter::offer(const std::string& type, TimePoint now, std::size_t limit) {
  const std::size_t found = types_.offer(type, now, limit);
  if (found != 0) due_.forget();
  return found;
}

void JobWriter::write_rest() {
  broods_.write();
  journal_.write();
  for (std::size_t code = 0; code < counts_.size(); ++code) {
    if (counts_[code] != 0) add_count_.run(counts_[code], static_cast<std::int64_t>(code));
  }
}

void JobWriter::keep() {
  counts_.fill(0);
  bodies_deleted_ = 0;
  journal_.keep();
  claimed_.keep();
  broods_.keep();
}

void JobWriter::undo() {
  counts_.fill(0);
  bodies_deleted_ = 0;
  journal_.undo();
  claimed_.undo();
  broods_.undo();
}

}  // namespace stepd::storage::sqlite
