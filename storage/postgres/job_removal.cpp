#include "storage/postgres/job_removal.hpp"

#include <algorithm>
#include <string>

#include "storage/job_streams.hpp"
#include "storage/key_holder.hpp"
#include "storage/storable.hpp"

namespace stepd::storage::postgres {
namespace {

constexpr std::string_view settle_key_sql = R"(
  UPDATE job_key SET word = gone.word, settled_at = gone.settled_at
  FROM unnest($*) AS gone (tenant, key, job, word, settled_at)
  WHERE short(job_key.key) = ANY(ARRAY[short(gone.key)]) AND job_key.job = ANY(ARRAY[gone.job])
    AND job_key.tenant = ANY(ARRAY[gone.tenant]))";

// Up to 500 children go at once.
constexpr std::string_view delete_rest_sql = R"(
  WITH
    reliances AS (DELETE FROM reliance WHERE job = ANY($1)),
    journals AS (DELETE FROM journal WHERE job = ANY($1)),
    blobs AS (DELETE FROM step_blob WHERE job = ANY($1)),
    tags AS (DELETE FROM job_tag WHERE job = ANY($1)),
    waits AS (DELETE FROM event_wait WHERE job = ANY($1)),
    broods AS (DELETE FROM brood WHERE parent = ANY($1)),
    links AS (DELETE FROM piece_link WHERE job = ANY($1) RETURNING owner),
    owners AS (UPDATE piece_owner SET released = true
      WHERE owner = ANY(ARRAY(SELECT owner FROM links)) AND NOT EXISTS (
        SELECT FROM piece_link WHERE owner = piece_owner.owner AND job <> ALL($1) OFFSET 0))
  DELETE FROM child WHERE parent = ANY(ARRAY(
    SELECT id FROM unnest($1) AS gone (id)
    WHERE NOT EXISTS (SELECT FROM child WHERE parent = gone.id OFFSET 500))))";

constexpr std::string_view delete_log_sql = R"(
  WITH links AS (DELETE FROM job_log_link WHERE job = ANY($1) AND job IS NOT NULL)
  DELETE FROM job_log WHERE job = ANY($1))";

constexpr Lookup log_rows_of_job{"id", "count(*)",
                                 "FROM job_log WHERE job IN (wanted.id, -wanted.id)"};

constexpr std::string_view note_parent_sql = R"(
  INSERT INTO removed_parent (job) SELECT id FROM unnest($1) AS gone (id)
  WHERE EXISTS (SELECT FROM child WHERE parent = gone.id OFFSET 0)
    OR EXISTS (SELECT FROM job WHERE parent = gone.id AND outermost IS NOT NULL OFFSET 0)
  ON CONFLICT DO NOTHING)";

// Lets the search for expired jobs skip those that `JobRetention` would keep. It is NULL unless the
// job has a referrer or undoes a body.
constexpr std::string_view needing_sql = R"((
  WITH RECURSIVE above (id, by_undos) AS (
    SELECT wanted.id, true
    UNION
    SELECT next.id, by_undos AND next.is_undone FROM above, LATERAL (
      SELECT parent, false FROM job WHERE id = above.id AND parent IS NOT NULL
      UNION ALL
      SELECT origin, true FROM derived WHERE job = above.id AND kind = 1 OFFSET 0)
      AS next (id, is_undone))
  SELECT other.id FROM above, LATERAL (
    SELECT above.id WHERE above.id <> wanted.id
    UNION ALL
    SELECT job FROM derived WHERE origin = above.id
    UNION ALL
    SELECT job FROM reliance WHERE origin = above.id OFFSET 0) AS other (id)
  WHERE (SELECT settled_at IS NULL FROM job WHERE id = other.id)
    OR (by_undos AND other.id = above.id
      AND (SELECT outermost IS NOT NULL FROM job WHERE id = other.id))
  LIMIT 1))";

constexpr Lookup ties_of_job{"id", R"(
  EXISTS (SELECT FROM job WHERE parent = wanted.id AND outermost IS NOT NULL OFFSET 0),
  (SELECT count(*) FROM step_blob WHERE job = wanted.id) +
    (SELECT least(coalesce(sum(spawned), 0), 500)::bigint FROM brood WHERE parent = wanted.id))"};

// The parent is asked first, for speed: it may have a great many children.
std::string expired_jobs_sql(std::string_view has_succeeded) {
  return std::string("SELECT id FROM job AS wanted WHERE (word = 7) = ")
      .append(has_succeeded)
      .append(R"(
        AND settled_at IS NOT NULL AND outermost IS NULL AND coalesce(imported_at, settled_at) < $1
        AND NOT attention
        AND CASE WHEN (SELECT settled_at IS NULL FROM job WHERE id = wanted.parent) THEN false
          ELSE )")
      .append(needing_sql)
      .append(" IS NULL END ORDER BY coalesce(imported_at, settled_at) LIMIT $2");
}
static_assert(static_cast<int>(engine::JobWord::succeeded) == 7 &&
              static_cast<int>(engine::Origin::Kind::undo) == 1);

constexpr std::string_view orphans_sql = R"(
  SELECT body.id FROM removed_parent, LATERAL (
    SELECT id FROM job WHERE parent = removed_parent.job AND outermost IS NOT NULL LIMIT $1) AS body
  LIMIT $1)";

constexpr std::string_view sweep_children_sql = R"(
  DELETE FROM child WHERE ctid = ANY(ARRAY(
    SELECT left_behind.ctid FROM removed_parent, LATERAL (
      SELECT ctid FROM child WHERE parent = removed_parent.job LIMIT $1) AS left_behind
    LIMIT $1)))";

constexpr std::string_view unnote_parents_sql = R"(
  DELETE FROM removed_parent WHERE job = ANY(ARRAY(
    SELECT job FROM removed_parent AS noted
    WHERE NOT EXISTS (SELECT FROM child WHERE parent = noted.job OFFSET 0)
      AND NOT EXISTS (SELECT FROM job WHERE parent = noted.job AND outermost IS NOT NULL OFFSET 0)
    LIMIT $1)))";

}  // namespace

std::array<Rows, 2> JobRemoval::send_search(Connection& connection, const Expiry& expiry,
                                            std::size_t limit) {
  return {connection.send(expired_jobs_sql("true"), expiry.succeeded_before, limit),
          connection.send(expired_jobs_sql("false"), expiry.unsuccessful_before, limit)};
}

JobRemoval::JobRemoval(RowBuffer& buffer, JobRows& jobs, Derivations& derivations, WaitRows& waits,
                       ChildRows& children)
    : buffer_(buffer),
      jobs_(jobs),
      derivations_(derivations),
      waits_(waits),
      children_(children),
      settle_key_(buffer, settle_key_sql),
      delete_rest_(buffer, delete_rest_sql),
      note_parent_(buffer, note_parent_sql),
      delete_log_(buffer, delete_log_sql),
      ties_(buffer, ties_of_job,
            [](JobId, Ties& ties, const Row& row) { row.read(1, ties.has_bodies, ties.rows); }),
      log_rows_(buffer, log_rows_of_job, read_column) {}

void JobRemoval::want(JobId id) {
  ties_.want(id);
  derivations_.want_with_links(id);
}

ChangeResult JobRemoval::remove_unless_referred(JobId id, TimePoint at) {
  const bool has_bodies = ties_.get(id).has_bodies;
  JobRetention retention(derivations_, *this);
  if (const auto referred = retention.remove(id, at)) return *referred;
  if (!has_bodies) return Committed{};
  bodies_removed_ += retention.remove_bodies(bodies_at_once - bodies_removed_);
  buffer_.flush().send(std::string(unnote_parents_sql), rows_max);
  return Committed{};
}

void JobRemoval::remove(JobId id, TimePoint at) {
  const JobRow* job = jobs_.find(id);
  if (job == nullptr) return;
  rows_removed_ += ties_.get(id).rows + static_cast<std::int64_t>(job->last_row) + 2;
  if (!job->key.empty()) {
    settle_key_.add(job->tenant, job->key, id, job->head.word,
                    key_time(job->key, job->head.settled_at.value_or(at)));
  }
  if (job->has_log) {
    rows_removed_ += log_rows(id);
    delete_log_.add(id);
    delete_log_.add(stream_key(id));
  }
  delete_rest_.add(id);
  note_parent_.add(id);
  jobs_.remove(id);
  waits_.note_removed(id);
  children_.note_removed(id);
}

/// One round trip counts them for all jobs that are about to be removed.
std::int64_t JobRemoval::log_rows(JobId id) {
  if (const std::int64_t* rows = log_rows_.peek(id)) return *rows;
  for (const auto& [other, ties] : ties_.known()) {
    const JobRow* job = jobs_.peek(other);
    if (job != nullptr && job->has_log) log_rows_.want(other);
  }
  return log_rows_.get(id);
}

std::vector<JobId> JobRemoval::orphans(std::size_t limit) {
  std::vector<JobId> found;
  for (const Row& row : buffer_.query(std::string(orphans_sql), limit)) {
    want(found.emplace_back(row.get<JobId>(0)));
  }
  return found;
}

std::size_t JobRemoval::sweep(std::size_t limit) {
  const auto rows = std::min(limit, static_cast<std::size_t>(rows_max));
  const Rows children = buffer_.flush().send(std::string(sweep_children_sql), rows);
  const Rows notes = buffer_.query(std::string(unnote_parents_sql), rows_max);
  has_swept_ = has_swept_ || notes.affected() != 0;
  rows_removed_ += static_cast<std::int64_t>(children.affected());
  return children.affected();
}

}  // namespace stepd::storage::postgres
