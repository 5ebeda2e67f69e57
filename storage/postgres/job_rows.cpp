#include "storage/postgres/job_rows.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "base/encoding/hexadecimal.hpp"
#include "storage/postgres/columns.hpp"
#include "storage/storable.hpp"

namespace stepd::storage::postgres {
namespace {

constexpr std::string_view insert_job_sql = R"(
  INSERT INTO job (id, word, shown, due, wait, attention, settled_at, priority, target, holder,
    outermost, tenant, name, key, parent, parent_step, made_by, imported_at, needs)
  SELECT id, word, shown, due, wait, attention, settled_at, priority, target, holder,
    outermost, tenant, name, key, parent, parent_step, made_by, imported_at,
    convert_from(needs, 'UTF8')::bytea[]
  FROM unnest($*) AS made (id, word, shown, due, wait, attention, settled_at, priority, target,
    holder, outermost, needs, tenant, name, key, parent, parent_step, made_by,
    imported_at))";

constexpr std::string_view update_job_sql = R"(
  UPDATE job SET word = new.word, shown = new.shown, due = new.due, wait = new.wait,
    attention = new.attention, settled_at = new.settled_at, priority = new.priority,
    target = new.target, holder = new.holder, outermost = new.outermost,
    needs = convert_from(new.needs, 'UTF8')::bytea[]
  FROM unnest($*) AS new (id, word, shown, due, wait, attention, settled_at, priority, target,
    holder, outermost, needs)
  WHERE job.id = ANY(ARRAY[new.id]))";

constexpr std::string_view leave_backlog_sql = R"(
  DELETE FROM backlog WHERE ctid = ANY(ARRAY(
    SELECT (SELECT ctid FROM backlog WHERE type = gone.type AND tenant = gone.tenant
              AND priority = gone.priority AND job = gone.job)
    FROM unnest($*) AS gone (type, tenant, priority, job))))";

constexpr std::string_view enter_backlog_sql =
    "INSERT INTO backlog (type, tenant, priority, job) SELECT * FROM unnest($*)";

constexpr std::string_view delete_row_sql = R"(
  DELETE FROM journal USING unnest($*) AS gone (job, number)
  WHERE journal.job = ANY(ARRAY[gone.job]) AND journal.number = ANY(ARRAY[gone.number]))";

constexpr std::string_view write_checkpoint_sql = R"(
  INSERT INTO step_blob (job, step, phase, bytes, checksum, kind, key)
  SELECT *, 0, '' FROM unnest($*)
  ON CONFLICT (job, step, phase, kind, short(key))
  DO UPDATE SET bytes = excluded.bytes, checksum = excluded.checksum)";

constexpr std::string_view insert_memo_sql = R"(
  INSERT INTO step_blob (job, step, phase, key, bytes, checksum, kind) SELECT *, 1 FROM unnest($*)
  ON CONFLICT DO NOTHING)";

constexpr std::string_view insert_tag_sql =
    "INSERT INTO job_tag (job, tenant, tag) SELECT * FROM unnest($*) ON CONFLICT DO NOTHING";

// The ids of two hosts are in order only as far as their clocks are.
constexpr std::string_view supersede_key_sql = R"(
  UPDATE job_key SET superseded = true FROM unnest($*) AS new (tenant, key, job)
  WHERE short(job_key.key) = ANY(ARRAY[short(new.key)]) AND job_key.tenant = ANY(ARRAY[new.tenant])
    AND job_key.job > new.job)";

constexpr std::string_view share_key_sql = R"(
  INSERT INTO job_key (tenant, key, job, content)
  SELECT tenant, key, rerun, (SELECT content FROM job_key WHERE short(key) = short(shared.key)
    AND tenant = shared.tenant AND job = shared.origin)
  FROM unnest($*) AS shared (tenant, key, origin, rerun))";

constexpr Lookup job_by_id{"id",
                           R"(tenant, key, shown, holder, parent, outermost, imported_at,
       has_log,
       (SELECT number FROM journal WHERE journal.job = job.id ORDER BY number DESC LIMIT 1),
       word, due, wait, attention, settled_at, priority, target, needs)",
                           "FROM job WHERE id = wanted.id", shareable};

// A write that does not get a key's lock is repeated exclusively, so none waits for such a lock.
constexpr Lookup key_lock{"hash", "pg_try_advisory_xact_lock(1937007988, wanted.hash::integer)", "",
                          shareable};

constexpr Lookup expired_key{"digest", "uses", "FROM expired_id WHERE digest = wanted.digest",
                             shareable};

constexpr Lookup newest_job_of_key{
    "tenant, key",
    R"(job_key.job, job_key.content, coalesce(job_key.word, job.word),
       coalesce(job_key.settled_at, job.settled_at))",
    R"(FROM job_key LEFT JOIN LATERAL (
         SELECT word, settled_at FROM job WHERE id = job_key.job OFFSET 0) AS job ON true
       WHERE short(job_key.key) = short(wanted.key) AND job_key.tenant = wanted.tenant
         AND NOT superseded
       ORDER BY job_key.job DESC LIMIT 1)",
    shareable};

static_assert(engine::GivenEvent::state_bytes_max == 2048);
constexpr Lookup short_checkpoint{
    "job, step, phase", "bytes, checksum",
    R"(FROM step_blob WHERE job = wanted.job AND step = wanted.step AND phase = wanted.phase
         AND kind = 0 AND length(bytes) <= 2048)"};

JobRow read_job_row(const Row& row, int first) {
  JobRow job;
  job.head = read_head(row, row.read(first, job.tenant, job.key, job.shown, job.holder, job.parent,
                                     job.outermost, job.imported_at, job.has_log, job.last_row));
  job.listed = backlog_groups(job.tenant, job.head);
  return job;
}

/// All hosts and versions must agree on this number.
std::int32_t lock_of_key(const std::string& key) {
  return static_cast<std::int32_t>(engine::Checksum().add(key).value());
}

/// The text of a `bytea[]`, because `unnest` takes no array of arrays.
std::optional<std::string> needs_literal(const engine::JobHead& head) {
  if (head.needs.empty() && head.also_needs.empty()) return std::nullopt;
  std::string literal;
  const auto append = [&literal](const std::string& type) {
    literal.append(literal.empty() ? "{" : ",").append(R"(\\x)").append(text::hexadecimal(type));
  };
  append(head.needs);
  std::ranges::for_each(head.also_needs, append);
  return literal + "}";
}

engine::JobWord word_to_show(const JobRow& job) {
  const bool has_begun = job.head.word == engine::JobWord::queued && job.last_row > 1;
  return has_begun ? engine::JobWord::running : job.head.word;
}

}  // namespace

JobRows::JobRows(RowBuffer& buffer)
    : buffer_(buffer),
      insert_job_(buffer, insert_job_sql, shareable),
      update_job_(buffer, update_job_sql, shareable),
      delete_job_(buffer, "DELETE FROM job WHERE id = ANY($1)"),
      leave_backlog_(buffer, leave_backlog_sql, shareable),
      enter_backlog_(buffer, enter_backlog_sql, shareable),
      insert_row_(buffer, "INSERT INTO journal (job, number, at, bytes) SELECT * FROM unnest($*)",
                  shareable),
      delete_row_(buffer, delete_row_sql, shareable),
      write_checkpoint_(buffer, write_checkpoint_sql, shareable),
      insert_memo_(buffer, insert_memo_sql, shareable),
      insert_tag_(buffer, insert_tag_sql, shareable),
      supersede_key_(buffer, supersede_key_sql),
      insert_key_(buffer,
                  "INSERT INTO job_key (tenant, key, job, content) SELECT * FROM unnest($*)",
                  shareable),
      share_key_(buffer, share_key_sql),
      locks_(buffer),
      jobs_(
          buffer, job_by_id,
          [this](JobId, std::optional<JobRow>& job, const Row& row) {
            job = read_job_row(row, 1);
            job->is_own = job->holder == buffer_.epoch();
          },
          [this](JobId id, std::optional<JobRow>& row) { write(id, row); }),
      key_locks_(buffer, key_lock, read_column),
      keys_(buffer, newest_job_of_key, read_by(read_key_holder)),
      expired_keys_(buffer, expired_key, read_column),
      checkpoints_(
          buffer, short_checkpoint,
          [](const CheckpointPlace&, std::string& state, const Row& row) {
            state = verified_state(row.get<std::string>(1), row.get<StoredChecksum>(2));
          },
          [this](const CheckpointPlace& place, const std::string& bytes) {
            const engine::StepBlob blob{.step = std::get<engine::StepIndex>(place),
                                        .phase = std::get<engine::Phase>(place),
                                        .bytes = bytes};
            write_checkpoint_.add(place, bytes, checksum_of(blob));
          }) {}

std::optional<JobRow>& JobRows::get(JobId id) {
  if (buffer_.is_shared() && jobs_.peek(id) == nullptr) want(id);
  std::optional<JobRow>& job = jobs_.get(id);
  if (job && !job->is_own) locks_.require(id, job->holder);
  return job;
}

std::optional<JobRow>& JobRows::edit(JobId id) {
  static_cast<void>(get(id));
  return jobs_.edit(id);
}

const JobRow* JobRows::find(JobId id) {
  const std::optional<JobRow>& job = get(id);
  return job ? &*job : nullptr;
}

const JobRow* JobRows::peek(JobId id) { return jobs_.peek(id) != nullptr ? find(id) : nullptr; }

bool JobRows::is_unsettled(const std::optional<JobId>& id) {
  const JobRow* job = id ? find(*id) : nullptr;
  return job != nullptr && !job->head.settled_at;
}

void JobRows::want_key(const std::string& tenant, const engine::SubmitKey& key) {
  if (buffer_.is_shared()) key_locks_.want(lock_of_key(key.key));
  keys_.want({tenant, key.key});
  const auto digest = key.generation ? digest_of_key(tenant, key.key) : std::nullopt;
  if (digest) expired_keys_.want(*digest);
}

std::optional<Duplicate> JobRows::duplicate_of(const NewJob& job) {
  if (!job.key) return std::nullopt;
  if (buffer_.is_shared() && !key_locks_.get(lock_of_key(job.key->key))) throw AccessTooNarrow();
  std::optional<KeyHolder> holder = keys_.get({job.tenant, job.key->key});
  if (holder) buffer_.require(Access::store);  // Another host may be settling the key's job.
  // This batch may have changed the job. An imported one with its id does not hold the key.
  const JobRow* row = holder ? peek(holder->job.id) : nullptr;
  if (holder && row != nullptr && !row->imported_at) {
    holder->word = row->head.word;
    holder->settled_at = row->head.settled_at;
  }
  return answer_to_key(holder, job, [this](std::int64_t key) { return expired_keys_.get(key); });
}

void JobRows::want_saga_state(JobId instance) {
  checkpoints_.want({instance, 0, engine::Phase::execute});
}

std::string JobRows::saga_state(JobId instance) {
  const std::string& state = checkpoints_.get({instance, 0, engine::Phase::execute});
  return state.size() <= engine::GivenEvent::state_bytes_max ? state : std::string();
}

JobRow JobRows::row_of(const NewJob& job) const {
  JobRow row{.tenant = job.tenant, .head = job.head};
  JobRow::Unwritten& rest = row.unwritten.emplace(JobRow::Unwritten{.name = job.name});
  if (job.key) row.key = job.key->key;
  if (job.claimed && !engine::is_settled(job.head.word)) row.holder = buffer_.epoch();
  if (job.derivation) rest.made_by = job.derivation->request_id;
  if (job.parent) {
    row.parent = job.parent->job;
    row.outermost = job.outermost;
    rest.parent_step = job.parent->step;
  }
  return row;
}

void JobRows::insert(const NewJob& job) {
  insert(job, row_of(job), job.definition);
  buffer_.news().rows.emplace_back(job.id, 1);
  if (!job.key) return;
  insert_key_.add(job.tenant, job.key->key, job.id, job.key->content.bytes);
  std::optional<KeyHolder>& newest = keys_.get({job.tenant, job.key->key});
  if (newest && newest->job.id > job.id) supersede_key_.add(job.tenant, job.key->key, job.id);
  newest = KeyHolder{.job = {job.id, job.key->content}};
}

/// Its journal is history, and so no news.
void JobRows::insert(const engine::ImportedJob& job, TimePoint now) {
  const NewJob made{.id = job.id,
                    .tenant = job.tenant,
                    .name = job.name,
                    .head = job.head,
                    .at = job.rows.front().at,
                    .first_row = job.rows.front().entries,
                    .parent = job.parent,
                    .tags = job.tags};
  JobRow row = row_of(made);
  row.imported_at = now;
  row.last_row = job.rows.back().number;
  insert(made, std::move(row), job.definition);
  for (const engine::StoredRow& later : std::span(job.rows).subspan(1)) {
    add_row({job.id, later.number}, later.at, later.entries);
  }
}

/// If the id is taken by a job that was not fetched, the primary key refuses the batch.
void JobRows::insert(const NewJob& job, JobRow row, const std::string& definition) {
  if (peek(job.id) != nullptr) refuse(job.id, "there is a job of this id already");
  row.shown = word_to_show(row);
  ++count_of(row.shown);
  buffer_.totals().highest_id = std::max(buffer_.totals().highest_id, job.id);
  jobs_.put(job.id, std::move(row));
  add_row({job.id, 0}, job.at, definition);
  add_row({job.id, 1}, job.at, job.first_row);
  for (const std::string& tag : job.tags) insert_tag_.add(job.id, job.tenant, tag);
}

void JobRows::add_row(engine::RecordPlace place, TimePoint at, std::string_view bytes) {
  insert_row_.add(place.job, place.row, at, engine::sealed(bytes, place));
}

void JobRows::replace_record(JobId id, const engine::ReplacementRecord& record) {
  Connection& connection = buffer_.flush();
  connection.send(R"(
    WITH later AS (DELETE FROM journal WHERE job = $1 AND number > 1),
      waits AS (DELETE FROM event_wait WHERE job = $1)
    UPDATE journal SET bytes = CASE number WHEN 0 THEN $2 ELSE $3 END
    WHERE job = $1 AND number <= 1)",
                  id, engine::sealed(record.definition, {id, 0}),
                  engine::sealed(record.first_row, {id, 1}));
}

void JobRows::share_key(JobId origin, JobId rerun) {
  const JobRow* from = find(origin);
  std::optional<JobRow>& made = edit(rerun);
  if (from == nullptr || from->key.empty() || !made) return;
  made->key = from->key;
  // The origin's row of `job_key` may be pending in this very statement.
  if (from->unwritten) buffer_.flush();
  supersede_key_.add(made->tenant, made->key, rerun);
  share_key_.add(made->tenant, made->key, origin, rerun);
  keys_.forget({made->tenant, made->key});
}

void JobRows::apply(const Change& change) {
  std::optional<JobRow>& job = get(change.job);
  if (!job) return;
  if (change.row != 0) {
    job->last_row = change.row;
    add_row({change.job, change.row}, change.at, change.entries);
    buffer_.news().rows.emplace_back(change.job, change.row);
  }
  for (const std::uint64_t number : change.dropped_rows) delete_row_.add(change.job, number);
  for (const std::string& tag : change.tags) insert_tag_.add(change.job, job->tenant, tag);
  for (const engine::StepBlob& blob : change.blobs) {
    if (blob.kind == engine::StepBlob::Kind::checkpoint) {
      checkpoints_.put({change.job, blob.step, blob.phase}, blob.bytes);
    } else {
      insert_memo_.add(change.job, blob.step, blob.phase, blob.key, blob.bytes, checksum_of(blob));
    }
  }
  const bool has_new_head = change.head && *change.head != job->head;
  if (has_new_head) job->head = *change.head;
  const bool is_freed = job->holder && (change.release || engine::is_settled(job->head.word));
  if (is_freed) job->holder.reset();
  if (recount(*job) || has_new_head || is_freed) edit(change.job);
}

void JobRows::wake(JobId id, TimePoint now) {
  std::optional<JobRow>& job = get(id);
  if (!job || job->head.settled_at) return;
  if (is_held_elsewhere(*job) && mailed_.insert(id).second) buffer_.news().mail.push_back(id);
  if (job->head.due && *job->head.due <= now) return;
  job->head.due = now;
  job->head.wait = {};
  edit(id);
}

void JobRows::offer(JobId id, TimePoint now) {
  std::optional<JobRow>& job = edit(id);
  if (!job) return;
  job->head.needs.clear();
  job->head.also_needs.clear();
  if (job->head.due > now) job->head.wait = {};  // Its wait does not end now.
  job->head.due = std::min(job->head.due.value_or(now), now);
}

void JobRows::add_tag(JobId id, const std::string& tag) {
  if (const JobRow* job = find(id)) insert_tag_.add(id, job->tenant, tag);
}

void JobRows::clear_attention(JobId id) {
  std::optional<JobRow>& job = get(id);
  if (job && std::exchange(job->head.attention, false)) edit(id);
}

void JobRows::make_ordinary(JobId id) {
  if (std::optional<JobRow>& job = edit(id)) job->outermost.reset();
}

void JobRows::remove(JobId id) {
  std::optional<JobRow>& job = edit(id);
  if (!job) return;
  --count_of(job->shown);
  keys_.forget({job->tenant, job->key});
  list_in_backlogs(id, *job, {});
  job.reset();
}

bool JobRows::recount(JobRow& job) {
  const engine::JobWord shown = word_to_show(job);
  --count_of(job.shown);
  ++count_of(shown);
  return std::exchange(job.shown, shown) != shown;
}

std::int64_t& JobRows::count_of(engine::JobWord word) {
  return buffer_.totals().jobs.at(static_cast<std::size_t>(word));
}

void JobRows::list_in_backlogs(JobId id, JobRow& row, std::vector<BacklogGroup> groups) {
  if (!row.holder) {
    for (const BacklogGroup& group : groups) buffer_.news().backlogs[group].add({id, id});
  }
  if (groups == row.listed) return;
  for (const auto& [type, tenant, priority] : row.listed) {
    leave_backlog_.add(type, tenant, priority, id);
  }
  for (const auto& [type, tenant, priority] : groups) {
    enter_backlog_.add(type, tenant, priority, id);
  }
  row.listed = std::move(groups);
}

void JobRows::write(JobId id, std::optional<JobRow>& row) {
  if (!row) return delete_job_.add(id);
  const engine::JobHead& head = row->head;
  if (head.due && !row->holder) {
    buffer_.news().note_due({row->tenant, head.priority, head.target}, *head.due);
  }
  list_in_backlogs(id, *row, backlog_groups(row->tenant, head));
  const std::optional<std::string> needs = needs_literal(head);
  const auto changing =
      std::tie(id, head.word, row->shown, head.due, head.wait, head.attention, head.settled_at,
               head.priority, head.target, row->holder, row->outermost, needs);
  if (!row->unwritten) return update_job_.add(changing);
  const JobRow::Unwritten& rest = *row->unwritten;
  insert_job_.add(changing, row->tenant, rest.name, row->key, row->parent, rest.parent_step,
                  rest.made_by, row->imported_at);
  row->unwritten.reset();
}

}  // namespace stepd::storage::postgres
