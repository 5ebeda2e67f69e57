#include "storage/sqlite/survey_lines.hpp"

#include <algorithm>
#include <limits>
#include <string>

#include "storage/dead_reason.hpp"
#include "storage/sqlite/due_jobs.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

std::string select_job_facts(std::string_view source) {
  return std::string("SELECT id, tenant, word,")
      .append(attention_column)
      .append(", parent IS NOT NULL, settled_at,")
      .append(is_body_column)
      .append(",")
      .append(is_successful_undo_column)
      .append(" FROM ")
      .append(source)
      .append(" id >= ?1 AND id < ?2 ORDER BY id DESC LIMIT ?3");
}

constexpr std::string_view jobs_of_one_tenant =
    "job INDEXED BY job_tenant WHERE tenant <> 'default' AND tenant = ?4 AND";

constexpr std::string_view select_failure_tags = R"sql(
SELECT job, tag FROM job_tag INDEXED BY job_tag_job
WHERE job BETWEEN ? AND ?
  AND (tag GLOB 'error=*' OR tag GLOB 'failed_step=*' OR tag GLOB 'failed_connection=*'
       OR tag GLOB 'workflow=*')
ORDER BY job DESC)sql";

// Kind 0 is a rerun.
std::string select_reruns() {
  return "SELECT derived_job.job, request_id, " + shown_word_column + R"sql(
FROM derived_job LEFT JOIN job ON job.id = derived_job.job WHERE origin = ? AND kind = 0)sql";
}

// Word 7 is `succeeded`.
std::string select_child_places() {
  return "SELECT child.step, child.key, " + shown_word_column + R"sql(
FROM child LEFT JOIN job ON job.id = child.job AND child.number IS NULL
WHERE child.parent = ?1 AND (?2 IS NULL OR child.step = ?2) AND (?3 = 0 OR child.word <> 7)
  AND (child.step, length(CAST(child.key AS BLOB)), child.key) > (?4, length(CAST(?5 AS BLOB)), ?5)
ORDER BY child.step, length(CAST(child.key AS BLOB)), child.key LIMIT ?6)sql";
}

// Reason 2: it waits for its saga instance.
constexpr std::string_view select_dead_numbers = R"sql(
SELECT number FROM letter INDEXED BY letter_tenant
WHERE state = 3 AND tenant = ?1 AND number < ?2 AND number > ?12 AND (?3 = '' OR subscriber = ?3)
  AND (?6 IS NULL OR (reason = 2) = ?6) AND (?8 = '' OR error_code = ?8 OR reason = ?11)
  AND (?9 IS NULL OR died_at >= ?9) AND (?10 IS NULL OR died_at < ?10)
  AND ((?4 = '' AND ?5 = '') OR EXISTS (
    SELECT 1 FROM message WHERE message.number = letter.message
      AND (?4 = '' OR type = ?4) AND (?5 = '' OR correlation = ?5)))
ORDER BY number DESC LIMIT ?7)sql";

constexpr std::string_view select_backlog_counts =
    "SELECT type, count(*), min(job), tenant FROM backlog "
    "GROUP BY type, tenant ORDER BY type, tenant";

std::string select_due_of_group() {
  return "SELECT id, due FROM" + open_jobs() +
         "AND priority = ? AND tenant = ? AND due IS NOT NULL ORDER BY due";
}

std::string select_tagged_words() {
  return std::string("SELECT job.id, job.word,") + is_successful_undo_column + R"sql(
FROM job_tag CROSS JOIN job ON job.id = job_tag.job
WHERE job_tag.tenant = ? AND job_tag.tag = ? ORDER BY job_tag.job DESC LIMIT ?)sql";
}

// The first part follows its index and sorts nothing. Word 3 is `waiting`.
std::string select_unsettled_counts() {
  return "SELECT tenant, count(*) FROM" + open_jobs() + R"sql(GROUP BY priority, tenant
UNION ALL SELECT tenant, count(*) FROM job INDEXED BY job_word
WHERE word <> 1 AND word <> 2 AND word = 3 AND settled_at IS NULL AND due IS NULL
GROUP BY tenant)sql";
}

template <class Value>
std::optional<std::int64_t> nullable_integer(const std::optional<Value>& value) {
  return value ? std::optional(static_cast<std::int64_t>(*value)) : std::nullopt;
}

/// `jobs` are consecutive in the table, newest first.
void add_failure_tags(Statement& select, std::span<JobFacts> jobs) {
  if (jobs.empty()) return;
  auto job = jobs.begin();
  for (Rows found = select.query(jobs.back().id.value, jobs.front().id.value); found.next();) {
    while (job->id.value > found.integer(0)) ++job;
    if (job->id.value == found.integer(0)) job->failure_tags.push_back(found.bytes(1));
  }
  for (JobFacts& each : jobs) each.failure_tags = cause_tags(std::move(each.failure_tags));
}

}  // namespace

SurveyLines::SurveyLines(Database& database)
    : jobs_(database, select_job_facts("job WHERE")),
      jobs_of_tenant_(database, select_job_facts(jobs_of_one_tenant)),
      failure_tags_(database, select_failure_tags),
      reruns_(database, select_reruns()),
      children_(database, select_child_places()),
      dead_letters_(database, select_dead_numbers),
      database_(database) {}

std::vector<JobFacts> SurveyLines::job_facts(const JobRange& range, std::size_t limit) {
  const bool is_indexed = !range.tenant.empty() && range.tenant != "default";
  const std::int64_t from = range.from.value;
  const std::int64_t before = range.before.value;
  std::vector<JobFacts> jobs;
  Rows found = is_indexed ? jobs_of_tenant_.query(from, before, row_limit(limit), range.tenant)
                          : jobs_.query(from, before, row_limit(limit));
  while (found.next()) {
    jobs.push_back({.id = {found.integer(0)},
                    .tenant = found.bytes(1),
                    .word = word_of(found.integer(2)),
                    .attention = found.integer(3) != 0,
                    .is_child = found.integer(4) != 0,
                    .settled_at = settled_time(found.maybe_integer(5)),
                    .is_body = found.integer(6) != 0,
                    .is_successful_undo = found.integer(7) != 0});
  }
  if (!range.with_failure_tags) return jobs;
  if (!is_indexed) {
    add_failure_tags(failure_tags_, jobs);
    return jobs;
  }
  // Any number of other tenants' jobs may lie between two of these.
  for (JobFacts& job : jobs) add_failure_tags(failure_tags_, {&job, 1});
  return jobs;
}

std::vector<RerunLine> SurveyLines::reruns(const std::vector<JobId>& origins) {
  std::vector<RerunLine> lines;
  for (const JobId origin : origins) {
    for (Rows found = reruns_.query(origin.value); found.next();) {
      lines.push_back({.origin = origin, .job = {found.integer(0)}, .request_id = found.bytes(1)});
      if (const auto word = found.maybe_integer(2)) lines.back().word = word_of(*word);
    }
  }
  return lines;
}

std::vector<ChildLine> SurveyLines::child_places(JobId parent, const ChildFilter& filter,
                                                 const std::optional<ChildPlace>& after,
                                                 std::size_t limit) {
  std::vector<ChildLine> lines;
  Rows found = children_.query(parent.value, nullable_integer(filter.step),
                               std::int64_t{filter.unsuccessful_only},
                               after ? std::int64_t{after->step} : std::int64_t{-1},
                               after ? after->key : std::string(), row_limit(limit));
  while (found.next()) {
    ChildLine& line = lines.emplace_back();
    line.step = static_cast<engine::StepIndex>(found.integer(0));
    line.key = found.bytes(1);
    if (const auto word = found.maybe_integer(2)) line.word = word_of(*word);
  }
  return lines;
}

std::vector<engine::EventNumber> SurveyLines::dead_letter_numbers(
    const DeadLetterFilter& filter, std::optional<engine::EventNumber> before, std::size_t limit) {
  const std::int64_t bound =
      before ? row_limit(before->value) : std::numeric_limits<std::int64_t>::max();
  std::vector<engine::EventNumber> numbers;
  Rows found = dead_letters_.query(
      filter.tenant, bound, filter.subscriber, filter.type, filter.correlation,
      nullable_integer(filter.early), row_limit(limit), filter.error, column(filter.since),
      column(filter.until), dead_reason_number(filter.error), row_limit(filter.after.value));
  while (found.next()) numbers.push_back({static_cast<std::uint64_t>(found.integer(0))});
  return numbers;
}

/// The statement is prepared late, so that the doctor can read a file that lacks the table.
std::vector<BacklogLine> SurveyLines::backlogs() {
  std::vector<BacklogLine> lines;
  Statement select(database_, select_backlog_counts);
  for (Rows found = select.query(); found.next();) {
    lines.push_back({found.bytes(0),
                     static_cast<std::uint64_t>(found.integer(1)),
                     {found.integer(2)},
                     found.bytes(3)});
  }
  return lines;
}

Installation SurveyLines::installation() {
  Statement select(database_, "SELECT installation, client FROM host");
  Rows found = select.query();
  return found.next() ? Installation{found.bytes(0), found.bytes(1)} : Installation{};
}

/// It costs a few seeks for each tenant and priority, and one row for each held job.
std::optional<TimePoint> SurveyLines::earliest_due(std::span<const JobId> held) {
  const ClaimedJobs none{};
  Statement select(database_, select_due_of_group());
  std::optional<TimePoint> earliest;
  for (const auto& [group, bound] : DueJobs(database_, none).scan()) {
    for (Rows found = select.query(std::int64_t{group.second}, group.first); found.next();) {
      if (std::ranges::binary_search(held, JobId{found.integer(0)})) continue;
      const TimePoint due = time_of(found.integer(1));
      earliest = std::min(due, earliest.value_or(due));
      break;
    }
  }
  return earliest;
}

std::vector<std::vector<JobEnd>> SurveyLines::latest_ends(const std::vector<TenantTag>& tags,
                                                          std::size_t limit) {
  using enum engine::JobWord;
  Statement select(database_, select_tagged_words());
  std::vector<std::vector<JobEnd>> all;
  all.reserve(tags.size());
  for (const TenantTag& each : tags) {
    std::vector<JobEnd>& ends = all.emplace_back();
    Rows found = select.query(each.tenant, each.tag, row_limit(ends_examined_max));
    while (ends.size() < limit && found.next()) {
      const engine::JobWord word = word_of(found.integer(1));
      if (word < succeeded || word > failed || found.integer(2) != 0) continue;
      ends.push_back({{found.integer(0)}, word == succeeded});
    }
  }
  return all;
}

JobsByTenant SurveyLines::unsettled_jobs() {
  JobsByTenant counts;
  Statement select(database_, select_unsettled_counts());
  for (Rows found = select.query(); found.next();) {
    counts[found.bytes(0)] += static_cast<std::size_t>(found.integer(1));
  }
  return counts;
}

}  // namespace stepd::storage::sqlite
