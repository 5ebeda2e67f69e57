#include <algorithm>
#include <functional>

#include "storage/dead_reason.hpp"
#include "storage/pages.hpp"
#include "storage/postgres/columns.hpp"
#include "storage/postgres/due_jobs.hpp"
#include "storage/postgres/postgres_reader.hpp"

/// The statements of `Survey`.
namespace stepd::storage {

std::vector<JobFacts> PostgresReader::job_facts(const JobRange& range, std::size_t limit) {
  // Word 8 is `compensated`, and kind 1 is an undo.
  constexpr std::string_view columns = R"(
    id, tenant, word, (job.attention OR EXISTS (
      SELECT FROM job AS body WHERE body.outermost = job.id AND body.attention OFFSET 0)),
    parent IS NOT NULL, settled_at,
    CASE WHEN $5 THEN ARRAY(
      SELECT tag FROM job_tag WHERE job_tag.job = job.id
        AND (tag LIKE 'error=%' OR tag LIKE 'failed_step=%' OR tag LIKE 'failed_connection=%'
             OR tag LIKE 'workflow=%')) END,
    outermost IS NOT NULL,
    word = 8 AND EXISTS (SELECT FROM derived WHERE derived.job = job.id AND kind = 1 OFFSET 0))";
  constexpr std::string_view of_all =
      "FROM job WHERE id >= $1 AND id < $2 ORDER BY id DESC LIMIT $3";
  constexpr std::string_view of_tenant = R"(
    FROM job WHERE tenant BETWEEN $4 AND $4 AND id >= $1 AND id < $2
    ORDER BY tenant DESC, id DESC LIMIT $3)";
  const postgres::Rows rows = source_.query(
      postgres::select_sql(columns, range.tenant.empty() ? of_all : of_tenant), range.from,
      range.before, postgres::clamped(limit), range.tenant, range.with_failure_tags);
  std::vector<JobFacts> jobs;
  jobs.reserve(rows.size());
  for (const postgres::Row& row : rows) {
    JobFacts& job = jobs.emplace_back();
    row.read(0, job.id, job.tenant, job.word, job.attention, job.is_child, job.settled_at,
             job.failure_tags, job.is_body, job.is_successful_undo);
    job.failure_tags = cause_tags(std::move(job.failure_tags));
  }
  return jobs;
}

std::vector<RerunLine> PostgresReader::reruns(const std::vector<JobId>& origins) {
  // Kind 0 is a rerun.
  constexpr const char* select = R"(
    SELECT wanted.id, made.job, made.request, (SELECT shown FROM job WHERE job.id = made.job)
    FROM unnest($1) AS wanted (id), LATERAL (
      SELECT job, request FROM derived WHERE origin = wanted.id AND kind = 0 OFFSET 0) AS made)";
  std::vector<RerunLine> lines;
  for (const postgres::Row& row : source_.query(select, origins)) {
    RerunLine& line = lines.emplace_back();
    row.read(0, line.origin, line.job, line.request_id, line.word);
  }
  return lines;
}

std::vector<ChildLine> PostgresReader::numbered_children(JobId parent, const ChildFilter& filter,
                                                         const std::optional<ChildPlace>& after,
                                                         std::size_t limit) {
  // Word 7 is `succeeded`. The line behind a full page shows that there are more (D14).
  constexpr std::string_view rest = R"(,
      coalesce(child.word, (SELECT shown FROM job WHERE job.id = child.job))
    FROM (
      SELECT *, sum(length(output) + length(error_message) + length(error_details)) OVER (
        ORDER BY step, length(key), key ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING) AS earlier
      FROM (
        SELECT * FROM child
        WHERE parent = $1 AND ($2 IS NULL OR step = $2) AND (NOT $3 OR word <> 7)
          AND (step, length(key), key) > ($4, length($5), $5)
          AND EXISTS (SELECT FROM job WHERE id = $1)
        ORDER BY step, length(key), key LIMIT $6) AS listed) AS child
    WHERE coalesce(earlier, 0) < $7 ORDER BY step, length(key), key)";
  std::optional<ChildPlace> last = after;
  std::vector<ChildLine> lines;
  std::size_t bytes_before_last = 0;
  // A damaged line loses its output, which leaves room in the page.
  for (bool has_room = true;
       has_room && lines.size() < limit && bytes_before_last < page_bytes_max;) {
    has_room = false;
    const postgres::Rows rows = source_.query(
        postgres::select_sql(postgres::child_columns, rest), parent, filter.step,
        filter.unsuccessful_only, last ? std::int64_t{last->step} : -1,
        last ? last->key : std::string(), postgres::clamped(limit - lines.size()), page_bytes_max);
    for (const postgres::Row& row : rows) {
      if (!lines.empty()) bytes_before_last += bytes_in(lines.back());
      ChildLine& line = lines.emplace_back(read_child(row));
      row.read(postgres::count_columns(postgres::child_columns), line.word);
      has_room = has_room || line.damaged;
      last = ChildPlace{.step = line.step, .key = line.key};
    }
  }
  return lines;
}

std::vector<engine::EventNumber> PostgresReader::dead_letter_numbers(
    const DeadLetterFilter& filter, std::optional<engine::EventNumber> before, std::size_t limit) {
  // Reason 2: it waits for its saga instance.
  constexpr const char* select = R"(
    SELECT number FROM letter WHERE state = 3 AND tenant BETWEEN $1 AND $1 AND number < $2
      AND number > $12 AND ($3 = '' OR subscriber = $3) AND ($6 IS NULL OR (reason = 2) = $6)
      AND ($8 = '' OR error_code = $8 OR reason = $11)
      AND ($9 IS NULL OR died_at >= $9) AND ($10 IS NULL OR died_at < $10)
      AND (($4 = '' AND $5 = '') OR (
        SELECT ($4 = '' OR type = $4) AND ($5 = '' OR correlation = $5)
        FROM message AS its WHERE its.number = letter.message))
    ORDER BY tenant DESC, number DESC LIMIT $7)";
  const postgres::Rows rows = source_.query(
      select, filter.tenant, before ? postgres::clamped(before->value) : postgres::above_all,
      filter.subscriber, filter.type, filter.correlation, filter.early, postgres::clamped(limit),
      filter.error, filter.since, filter.until, dead_reason_number(filter.error),
      postgres::clamped(filter.after.value));
  std::vector<engine::EventNumber> numbers;
  numbers.reserve(rows.size());
  for (const postgres::Row& row : rows) numbers.push_back(row.get<engine::EventNumber>(0));
  return numbers;
}

Installation PostgresReader::installation() {
  Installation names;
  source_.query("SELECT installation, client FROM store").front().read(0, names.id, names.client);
  return names;
}

std::vector<BacklogLine> PostgresReader::backlogs() {
  std::vector<BacklogLine> lines;
  for (const postgres::Row& row :
       source_.query("SELECT type, count(*), min(job), tenant FROM backlog "
                     "GROUP BY type, tenant ORDER BY type, tenant")) {
    BacklogLine& line = lines.emplace_back();
    row.read(0, line.type, line.jobs, line.oldest, line.tenant);
  }
  return lines;
}

/// The store knows the holder of each job. It costs one descent of the index for each group.
std::optional<TimePoint> PostgresReader::earliest_due(std::span<const JobId> /*held*/) {
  const std::string select = std::string(postgres::due_groups_sql) + "SELECT min(due) FROM found";
  return source_.query(select).front().get<std::optional<TimePoint>>(0);
}

std::vector<std::vector<JobEnd>> PostgresReader::latest_ends(const std::vector<TenantTag>& tags,
                                                             std::size_t limit) {
  // Words 7 to 9 are `succeeded`, `compensated` and `failed`, and kind 1 is an undo.
  constexpr const char* select = R"(
    SELECT wanted.place - 1, ended.id, ended.word = 7
    FROM unnest($1, $2) WITH ORDINALITY AS wanted (tenant, tag, place), LATERAL (
      SELECT job.id, job.word
      FROM (SELECT tenant, job AS id FROM job_tag
            WHERE short(tag) = short(wanted.tag) AND tenant BETWEEN wanted.tenant AND wanted.tenant
            ORDER BY tenant DESC, job DESC LIMIT $3) AS tagged,
        LATERAL (SELECT id, word FROM job WHERE job.id = tagged.id OFFSET 0) AS job
      WHERE job.word BETWEEN 7 AND 9 AND NOT (job.word = 8 AND EXISTS (
        SELECT FROM derived WHERE derived.job = job.id AND kind = 1 OFFSET 0))
      ORDER BY tagged.tenant DESC, tagged.id DESC LIMIT $4) AS ended)";
  std::vector<std::vector<JobEnd>> all(tags.size());
  if (tags.empty()) return all;
  postgres::Array tenants(postgres::Type::bytes);
  postgres::Array texts(postgres::Type::bytes);
  for (const TenantTag& each : tags) {
    tenants.add(each.tenant);
    texts.add(each.tag);
  }
  for (const postgres::Row& row :
       source_.query(select, tenants, texts, postgres::clamped(ends_examined_max),
                     postgres::clamped(limit))) {
    JobEnd& end = all.at(row.get<std::size_t>(0)).emplace_back();
    row.read(1, end.job, end.has_succeeded);
  }
  for (std::vector<JobEnd>& ends : all) std::ranges::sort(ends, std::greater{}, &JobEnd::job);
  return all;
}

JobsByTenant PostgresReader::unsettled_jobs() {
  // The words from 7 on are settled.
  constexpr const char* select =
      "SELECT tenant, count(*) FROM job WHERE shown BETWEEN 0 AND 6 GROUP BY tenant";
  JobsByTenant counts;
  for (const postgres::Row& row : source_.query(select)) {
    counts[row.get<std::string>(0)] = row.get<std::size_t>(1);
  }
  return counts;
}

}  // namespace stepd::storage
