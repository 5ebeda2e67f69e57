#include "storage/sqlite/job_lines.hpp"

#include <algorithm>
#include <limits>
#include <set>
#include <string>
#include <utility>

#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

using engine::JobWord;

// A list is a way to the jobs between these two parts.
// NOLINTNEXTLINE(bugprone-throwing-static-initialization): only without memory
const std::string line_columns =
    std::string("SELECT job.id, job.tenant, job.name, job.key, job.due, job.needs,") +
    attention_column + " AS flagged, job.settled_at, " + shown_word_column +
    " AS shown, job.priority," + is_body_column + "\nFROM ";

std::string filter_clauses() {
  return std::string(R"sql(
  job.id < ?1 AND (?2 = '' OR job.tenant = ?2) AND (?3 = '' OR job.name = ?3)
  AND (?4 IS NULL OR flagged = ?4) AND (?5 >> shown) & 1
  AND (?7 = '' OR job.made_by IS NOT ?7) AND (?8 IS NULL OR (job.parent IS NOT NULL) = ?8))sql")
      .append(" AND (?9 IS NULL OR ?9 =")
      .append(is_body_column)
      .append(") AND (?10 IS NULL OR ?10 =")
      .append(is_successful_undo_column)
      .append(") ORDER BY job.id DESC LIMIT ?6");
}

// NOLINTNEXTLINE(bugprone-throwing-static-initialization): only without memory
const std::string line_filter = filter_clauses();

const std::string newest = line_columns + "job WHERE" + line_filter;

// NOLINTNEXTLINE(bugprone-throwing-static-initialization): only without memory
const std::string by_tenant =
    line_columns +
    "job INDEXED BY job_tenant WHERE job.tenant <> 'default' AND job.tenant = ?2 AND" + line_filter;

const std::string by_key = line_columns +
                           "job_key CROSS JOIN job ON job.id = job_key.job "
                           "WHERE job_key.key = ?11 AND job.key IS NOT NULL AND" +
                           line_filter;

const std::string by_attention =
    line_columns +
    "job INDEXED BY job_flagged WHERE (job.attention = 1 OR job.needs <> '') "
    "AND job.attention = 1 AND" +
    line_filter;

std::string select_by_troubled_body() {
  return line_columns + R"sql(job WHERE job.attention = 0 AND job.id IN (
  SELECT outermost FROM body_job INDEXED BY body_job_flagged WHERE attention = 1) AND)sql" +
         line_filter;
}

const std::string by_word = line_columns +
                            "job INDEXED BY job_word WHERE job.word <> 1 AND job.word <> 2 "
                            "AND job.word = ?11 AND" +
                            line_filter;

// Unlike `by_word`, these two find their jobs in the order of the list.
std::string select_by_unsettled_word() {
  return line_columns +
         "job INDEXED BY job_word WHERE job.word <> 1 AND job.word <> 2 AND job.word = ?11 "
         "AND job.settled_at IS NULL AND" +
         line_filter;
}

std::string select_by_unsuccessful_word() {
  return line_columns +
         "job INDEXED BY job_unsuccessful WHERE job.word > 7 AND job.word = ?11 AND" + line_filter;
}

std::string select_one_line() { return line_columns + "job WHERE job.id = ?11 AND" + line_filter; }

constexpr std::string_view select_next_job =
    "SELECT id, word FROM job WHERE id < ? ORDER BY id DESC";

constexpr std::string_view select_next_of_tenant = R"sql(
SELECT id, word FROM job INDEXED BY job_tenant
WHERE tenant <> 'default' AND tenant = ? AND id < ? ORDER BY id DESC)sql";

constexpr std::string_view select_next_tagged =
    "SELECT max(job) FROM job_tag WHERE tenant = ? AND tag = ? AND job < ?";

constexpr std::string_view select_has_tag = R"sql(
SELECT 1 FROM job CROSS JOIN job_tag
  ON job_tag.tenant = job.tenant AND job_tag.tag = ?2 AND job_tag.job = job.id
WHERE job.id = ?1)sql";

std::string select_open_jobs() { return line_columns + open_jobs() + "AND" + line_filter; }

constexpr std::string_view select_counts =
    "SELECT code, jobs FROM word WHERE jobs > 0 ORDER BY code";

// What was made from a job runs on the builds that this one ran on.
std::string select_oldest() {
  return R"sql(
WITH RECURSIVE above(id) AS (
  SELECT origin FROM derived_job
  WHERE EXISTS (SELECT 1 FROM job WHERE job.id = derived_job.job AND settled_at IS NULL)
  UNION SELECT origin FROM derived_job JOIN above ON derived_job.job = above.id)
SELECT min(id) FROM (
  SELECT min(id) AS id FROM)sql" +
         open_jobs() +
         R"sql(
  UNION ALL SELECT min(id) FROM job INDEXED BY job_word
    WHERE word <> 1 AND word <> 2 AND word = 3 AND settled_at IS NULL
  UNION ALL SELECT min(first_job) FROM bundle
  UNION ALL SELECT min(id) FROM above))sql";
}

// Up to here it is quicker to sort all jobs of a word than to look for them among the others.
constexpr std::uint64_t few = 10'000;

/// The words a job has while all goes well; they are in no index of their own.
bool is_common(JobWord word) { return word == JobWord::queued || word == JobWord::running; }

/// Whether an index has the jobs of this word in the order of their ids.
bool is_indexed_by_id(JobWord word) { return !is_common(word) && word != JobWord::succeeded; }

// Before all jobs of a word are sorted, so many of the newest jobs are tried for each line.
constexpr std::size_t tried_per_line = 10;

constexpr std::int64_t all_words = (std::int64_t{1} << word_count) - 1;

std::int64_t mask_of(const std::set<JobWord>& words) {
  std::int64_t mask = 0;
  for (const JobWord word : words) mask |= std::int64_t{1} << code_of(word);
  return mask;
}

void append_lines(Rows& found, std::vector<JobLine>& lines) {
  while (found.next()) {
    JobLine line{.id = {found.integer(0)},
                 .tenant = found.bytes(1),
                 .name = found.bytes(2),
                 .key = found.bytes(3),
                 .head = {},
                 .is_body = found.integer(10) != 0};
    line.head = {.word = word_of(found.integer(8)),
                 .due = time_of(found.maybe_integer(4)),
                 .needs = found.bytes(5),
                 .attention = found.integer(6) != 0,
                 .settled_at = settled_time(found.maybe_integer(7)),
                 .priority = static_cast<std::int32_t>(found.integer(9))};
    lines.push_back(std::move(line));
  }
}

/// Appends what one of the statements that end in `line_filter` finds.
template <typename... More>
void collect_lines(Statement& statement, const JobFilter& filter, std::int64_t mask,
                   std::optional<JobId> before, std::size_t limit, std::vector<JobLine>& lines,
                   const More&... more) {
  const auto truth = [](std::optional<bool> value) {
    return value ? std::optional{std::int64_t{*value}} : std::optional<std::int64_t>{};
  };
  const std::int64_t below = before ? before->value : std::numeric_limits<std::int64_t>::max();
  Rows found = statement.query(below, filter.tenant, filter.name, truth(filter.attention), mask,
                               row_limit(limit), filter.not_made_by, truth(filter.child),
                               truth(filter.body), truth(filter.successful_undo), more...);
  append_lines(found, lines);
}

/// 0: there is none.
JobId highest_in(Rows&& found) { return {found.next() ? found.maybe_integer(0).value_or(0) : 0}; }

void keep_newest(std::vector<JobLine>& lines, std::size_t limit) {
  std::sort(lines.begin(), lines.end(),
            [](const JobLine& a, const JobLine& b) { return a.id > b.id; });
  if (lines.size() > limit) lines.resize(limit);
}

}  // namespace

JobLines::JobLines(Database& database)
    : newest_(database, newest),
      by_tenant_(database, by_tenant),
      by_key_(database, by_key),
      by_attention_(database, by_attention),
      by_troubled_body_(database, select_by_troubled_body()),
      by_word_(database, by_word),
      by_unsettled_word_(database, select_by_unsettled_word()),
      by_unsuccessful_word_(database, select_by_unsuccessful_word()),
      open_(database, select_open_jobs()),
      one_(database, select_one_line()),
      next_(database, select_next_job),
      next_of_tenant_(database, select_next_of_tenant),
      next_tagged_(database, select_next_tagged),
      has_tag_(database, select_has_tag),
      counts_(database, select_counts),
      oldest_(database, select_oldest()) {}

std::vector<JobLine> JobLines::page(const JobFilter& filter, std::optional<JobId> before,
                                    std::size_t limit) {
  const std::set<JobWord> words{filter.words.begin(), filter.words.end()};
  std::vector<JobLine> lines;
  const auto collect = [&](Statement& statement, std::int64_t mask, const auto&... more) {
    collect_lines(statement, filter, mask, before, limit, lines, more...);
  };

  const std::int64_t mask = words.empty() ? all_words : mask_of(words);
  const bool has_own_index = !filter.tenant.empty() && filter.tenant != "default";
  const bool are_ordered = std::ranges::all_of(words, is_indexed_by_id);
  if (!filter.key.empty()) {
    collect(by_key_, mask, filter.key);
  } else if (filter.attention.value_or(false)) {
    collect(by_attention_, mask);
    collect(by_troubled_body_, mask);
    keep_newest(lines, limit);
  } else if (words.empty() || ((has_own_index || !are_ordered) && !are_few(words))) {
    collect(has_own_index ? by_tenant_ : newest_, mask);
  } else {
    if (!are_ordered && limit < few / tried_per_line) {
      FoundJobs tried =
          scan({.filter = filter, .limit = limit, .examined_max = limit * tried_per_line}, mask,
               before.value_or(JobId{std::numeric_limits<std::int64_t>::max()}));
      if (tried.lines.size() == limit || !tried.looked_to) return std::move(tried.lines);
    }
    const std::int64_t common = mask & mask_of({JobWord::queued, JobWord::running});
    if (common != 0) collect(open_, common);
    for (const JobWord word : words) {
      if (is_common(word)) continue;
      Statement& ordered = engine::is_settled(word) ? by_unsuccessful_word_ : by_unsettled_word_;
      collect(is_indexed_by_id(word) ? ordered : by_word_, mask, code_of(word));
    }
    keep_newest(lines, limit);
  }
  return lines;
}

FoundJobs JobLines::search(const JobSearch& search) {
  const JobFilter& filter = search.filter;
  const std::set<JobWord> words{filter.words.begin(), filter.words.end()};
  FoundJobs found;
  if (search.tags.empty() && (!filter.key.empty() || filter.attention.value_or(false) ||
                              (!words.empty() && are_few(words)))) {
    found.lines = page(filter, search.before, search.limit);
    std::erase_if(found.lines, [&search](const JobLine& line) { return line.id < search.from; });
    found.examined = found.lines.size();
    return found;
  }
  const std::int64_t mask = words.empty() ? all_words : mask_of(words);
  JobId before = search.before.value_or(JobId{std::numeric_limits<std::int64_t>::max()});
  if (search.tags.empty()) return scan(search, mask, before);
  while (found.lines.size() < search.limit) {
    const Candidate next = candidate(search, before);
    if (next.id == JobId{} || next.id < search.from) break;
    before = next.may_match_later ? JobId{next.id.value + 1} : next.id;
    if (next.has_tags) collect_lines(one_, filter, mask, {}, 1, found.lines, next.id.value);
    const bool has_other_key =
        !filter.key.empty() && !found.lines.empty() && found.lines.back().key != filter.key;
    if (has_other_key) found.lines.pop_back();
    if (++found.examined < search.examined_max) continue;
    found.looked_to = before;
    break;
  }
  return found;
}

/// Reads the rest of a job's row only if its word may match.
FoundJobs JobLines::scan(const JobSearch& search, std::int64_t mask, JobId before) {
  const std::string& tenant = search.filter.tenant;
  const bool is_indexed = !tenant.empty() && tenant != "default";
  FoundJobs found;
  Rows jobs = is_indexed ? next_of_tenant_.query(tenant, before.value) : next_.query(before.value);
  while (found.lines.size() < search.limit && jobs.next()) {
    const JobId id{jobs.integer(0)};
    if (id < search.from) break;
    const std::int64_t word = jobs.integer(1);
    if (word_of(word) == JobWord::queued || ((mask >> word) & 1) != 0) {
      collect_lines(one_, search.filter, mask, {}, 1, found.lines, id.value);
    }
    if (++found.examined < search.examined_max) continue;
    found.looked_to = id;
    break;
  }
  return found;
}

/// With several tags each index skips to where the one before has arrived, so that the rarest tag
/// sets the pace.
JobLines::Candidate JobLines::candidate(const JobSearch& search, JobId before) {
  const std::string& tenant = search.filter.tenant;
  if (tenant.empty()) {
    const JobId id = highest_in(next_.query(before.value));
    const auto has = [&](const std::string& tag) { return has_tag_.query(id.value, tag).next(); };
    return {.id = id, .has_tags = std::ranges::all_of(search.tags, has)};
  }
  const JobId first = highest_in(next_tagged_.query(tenant, search.tags.front(), before.value));
  JobId id = first;
  for (const std::string& tag : std::span(search.tags).subspan(1)) {
    id = highest_in(next_tagged_.query(tenant, tag, id.value + 1));
  }
  return {.id = id, .has_tags = id == first, .may_match_later = id != first};
}

/// Whether the jobs to be gone through are few, when each word is looked up where it is indexed.
bool JobLines::are_few(const std::set<JobWord>& words) {
  const bool any_common = std::any_of(words.begin(), words.end(), is_common);
  std::uint64_t jobs = 0;
  for (const Count& count : counts()) {
    const bool among_open = any_common && !engine::is_settled(count.word);
    if (among_open || words.contains(count.word)) jobs += count.jobs;
  }
  return jobs <= few;
}

std::vector<Count> JobLines::counts() {
  std::vector<Count> counts;
  Rows found = counts_.query();
  while (found.next()) {
    counts.push_back({word_of(found.integer(0)), static_cast<std::uint64_t>(found.integer(1))});
  }
  return counts;
}

std::optional<JobId> JobLines::oldest_unsettled() {
  Rows found = oldest_.query();
  const auto id = found.next() ? found.maybe_integer(0) : std::nullopt;
  return id ? std::optional(JobId{*id}) : std::nullopt;
}

}  // namespace stepd::storage::sqlite
