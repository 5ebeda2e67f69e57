#include <algorithm>
#include <set>
#include <span>
#include <utility>

#include "storage/postgres/columns.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/postgres/totals.hpp"

/// Lists of jobs. A list walks one index, or one range of `job_shown` for each word, from the
/// newest job on, and applies the rest of the filter to what it finds.
namespace stepd::storage {
namespace postgres {
namespace {

/// Parameters of every statement here: $1 before, $2 from, $3 limit, $4 tenant, $5 name, $6 key,
/// $7 words, $8 attention, $9 child, $10 not_made_by, $11 tags, $12 examined_max, $13 the
/// walk's own value, $14 body and $15 successful_undo. Word 8 is `compensated`, kind 1 an undo.
constexpr std::string_view job_matches = R"((
  ($4 = '' OR job.tenant BETWEEN $4 AND $4) AND ($5 = '' OR job.name = $5)
  AND ($6 = '' OR job.key = $6)
  AND (cardinality($7) = 0 OR job.shown = ANY($7))
  AND ($8 IS NULL OR $8 = (job.attention OR EXISTS (
    SELECT FROM job AS body WHERE body.outermost = job.id AND body.attention OFFSET 0)))
  AND ($9 IS NULL OR (job.parent IS NOT NULL) = $9)
  AND ($14 IS NULL OR (job.outermost IS NOT NULL) = $14)
  AND ($15 IS NULL OR $15 = (job.word = 8 AND EXISTS (
    SELECT FROM derived WHERE derived.job = job.id AND kind = 1 OFFSET 0)))
  AND ($10 = '' OR job.made_by IS DISTINCT FROM $10)
  AND (cardinality($11) = 0 OR NOT EXISTS (
    SELECT FROM unnest($11) AS wanted (tag) WHERE NOT EXISTS (
      SELECT FROM job_tag
      WHERE job_tag.job = job.id AND short(job_tag.tag) = short(wanted.tag) OFFSET 0)))))";

constexpr std::string_view job_line_columns = R"(
  job.shown, job.due, job.wait, (job.attention OR EXISTS (
    SELECT FROM job AS body WHERE body.outermost = job.id AND body.attention OFFSET 0)),
  job.settled_at, job.priority, job.target, job.needs[1:1], job.id, job.tenant, job.name, job.key,
  job.outermost IS NOT NULL)";

constexpr std::string_view walk_all = "FROM job WHERE id < $1 AND id >= $2";

/// The jobs that one index yields, newest first.
struct JobWalk {
  std::string_view from = walk_all;
  std::string_view order = "job.id DESC";
  Parameter value = to_parameter(0);
};

JobWalk walk_of_word(engine::JobWord word) {
  return {"FROM job WHERE shown BETWEEN $13 AND $13 AND id < $1 AND id >= $2",
          "job.shown DESC, job.id DESC", to_parameter(word)};
}

JobWalk walk_of_tenant() {
  return {"FROM job WHERE tenant BETWEEN $4 AND $4 AND id < $1 AND id >= $2",
          "job.tenant DESC, job.id DESC"};
}

JobWalk walk_of_attention(const JobFilter& filter) {
  if (filter.tenant.empty()) return {"FROM job WHERE attention AND id < $1 AND id >= $2"};
  return {"FROM job WHERE attention AND tenant BETWEEN $4 AND $4 AND id < $1 AND id >= $2",
          "job.tenant DESC, job.id DESC"};
}

/// The jobs that need attention only because a body does (B2).
JobWalk walk_of_troubled_bodies() {
  return {R"(FROM (SELECT DISTINCT outermost AS id FROM job
                   WHERE attention AND outermost < $1 AND outermost >= $2
                     AND ($4 = '' OR tenant = $4) ORDER BY outermost DESC OFFSET 0) AS troubled,
               LATERAL (SELECT * FROM job WHERE job.id = troubled.id OFFSET 0) AS job
             WHERE NOT job.attention)",
          "troubled.id DESC"};
}

JobWalk walk_of_key() {
  return {R"(FROM (SELECT job AS id FROM job_key
                   WHERE short(key) = short($6) AND ($4 = '' OR tenant = $4)
                     AND job < $1 AND job >= $2 ORDER BY job DESC OFFSET 0) AS keyed,
               LATERAL (SELECT * FROM job WHERE job.id = keyed.id OFFSET 0) AS job WHERE true)",
          "keyed.id DESC"};
}

JobWalk walk_of_tag(const std::string& tag) {
  return {R"(FROM (SELECT tenant, job AS id FROM job_tag
                   WHERE short(tag) = short($13) AND tenant BETWEEN $4 AND $4
                     AND job < $1 AND job >= $2 ORDER BY tenant DESC, job DESC OFFSET 0) AS tagged,
               LATERAL (SELECT * FROM job WHERE job.id = tagged.id OFFSET 0) AS job WHERE true)",
          "tagged.tenant DESC, tagged.id DESC", to_parameter(tag)};
}

JobId upper_bound_of(const JobSearch& search) { return search.before.value_or(JobId{above_all}); }

/// The tag whose newest thousand jobs reach furthest back.
const std::string& rarest_tag(Connection& connection, const JobSearch& search) {
  if (search.tags.size() == 1) return search.tags.front();
  const Rows reaches =
      connection.query(R"(
    SELECT place - 1, (SELECT job FROM job_tag
      WHERE short(job_tag.tag) = short(wanted.tag) AND tenant BETWEEN $2 AND $2
        AND job < $3 AND job >= $4 ORDER BY tenant DESC, job DESC OFFSET 1000 LIMIT 1)
    FROM unnest($1) WITH ORDINALITY AS wanted (tag, place))",
                       search.tags, search.filter.tenant, upper_bound_of(search), search.from);
  const auto rarest =
      std::ranges::min_element(reaches, {}, [](const Row& row) { return row.get<JobId>(1); });
  return search.tags.at(rarest->get<std::size_t>(0));
}

/// It adds the changes of the shared log rows to the counts of the last exclusive one.
std::vector<Count> job_counts_in(const Rows& log_tail) {
  std::array<std::int64_t, Totals::words> jobs{};
  for (const Row& row : log_tail) {
    const auto of_row = row.get<std::vector<std::int64_t>>(0);
    std::ranges::transform(jobs, of_row, jobs.begin(), std::plus{});
  }
  std::vector<Count> counts;
  for (std::size_t word = 0; word < jobs.size(); ++word) {
    const auto count = static_cast<std::uint64_t>(jobs.at(word));
    if (count != 0) counts.push_back({static_cast<engine::JobWord>(word), count});
  }
  return counts;
}

constexpr const char* select_job_counts = "SELECT job_counts FROM read_log(0, 0, 0, 0)";

/// Whether it is quicker to go through all jobs of these words than through those of a tenant.
bool have_few_jobs(Connection& connection, const std::set<engine::JobWord>& words) {
  constexpr std::uint64_t few = 10'000;
  std::uint64_t jobs = 0;
  for (const Count& count : job_counts_in(connection.query(select_job_counts))) {
    if (words.contains(count.word)) jobs += count.jobs;
  }
  return jobs <= few;
}

std::vector<JobWalk> walks_for(Connection& connection, const JobSearch& search) {
  const JobFilter& filter = search.filter;
  const bool has_tenant = !filter.tenant.empty();
  if (!filter.key.empty()) return {walk_of_key()};
  if (has_tenant && !search.tags.empty()) return {walk_of_tag(rarest_tag(connection, search))};
  if (filter.attention.value_or(false))
    return {walk_of_attention(filter), walk_of_troubled_bodies()};
  const std::set<engine::JobWord> words(filter.words.begin(), filter.words.end());
  const bool fits_budget = !words.empty() && words.size() <= search.examined_max;
  if (fits_budget && (!has_tenant || have_few_jobs(connection, words))) {
    std::vector<JobWalk> walks;
    walks.reserve(words.size());
    for (const engine::JobWord word : words) walks.push_back(walk_of_word(word));
    return walks;
  }
  return {has_tenant ? walk_of_tenant() : JobWalk{}};
}

std::string page_sql(const JobWalk& walk) {
  return select_sql(job_line_columns, walk.from)
      .append(" AND ")
      .append(job_matches)
      .append(" ORDER BY ")
      .append(walk.order)
      .append(" LIMIT $3");
}

/// The matches and the last job examined, each with whether it matches and its position.
std::string search_sql(const JobWalk& walk) {
  return select_sql(job_line_columns, ", matches, place FROM (SELECT job.*, ")
      .append(job_matches)
      .append(
          " AS matches, row_number() OVER () AS place, lead(id) OVER () IS NULL AS is_last "
          "FROM (SELECT job.* ")
      .append(walk.from)
      .append(" ORDER BY ")
      .append(walk.order)
      .append(" LIMIT $12) AS job OFFSET 0) AS job WHERE matches OR is_last LIMIT $3");
}

/// The walks share `examined_max` evenly.
std::size_t examined_by_each(const JobSearch& search, std::size_t walks) {
  return std::max<std::size_t>(1, search.examined_max / walks);
}

/// Runs one statement for each walk.
std::vector<Rows> run_walks(ReadTransaction reading, const JobSearch& search,
                            std::string (*sql_of)(const JobWalk&)) {
  const JobFilter& filter = search.filter;
  const std::vector<JobWalk> walks = walks_for(reading.connection(), search);
  std::vector<Rows> found;
  found.reserve(walks.size());
  for (const JobWalk& walk : walks) {
    found.push_back(reading.connection().send(
        sql_of(walk), upper_bound_of(search), search.from, clamped(search.limit), filter.tenant,
        filter.name, filter.key, filter.words, filter.attention, filter.child, filter.not_made_by,
        search.tags, clamped(examined_by_each(search, walks.size())), walk.value, filter.body,
        filter.successful_undo));
  }
  reading.finish();
  return found;
}

JobLine read_job_line(const Row& row) {
  JobLine line{.head = read_head(row)};
  row.read(count_columns(head_columns), line.id, line.tenant, line.name, line.key, line.is_body);
  return line;
}

void keep_newest_lines(std::vector<JobLine>& lines, std::size_t limit) {
  std::ranges::sort(lines, std::ranges::greater{}, &JobLine::id);
  if (lines.size() > limit) lines.resize(limit);
}

}  // namespace
}  // namespace postgres

std::vector<JobLine> PostgresReader::page(const JobFilter& filter, std::optional<JobId> before,
                                          std::size_t limit) {
  const JobSearch search{
      .filter = filter, .before = before, .limit = limit, .examined_max = postgres::above_all};
  std::vector<JobLine> lines;
  for (const postgres::Rows& rows :
       postgres::run_walks(source_.begin(), search, postgres::page_sql)) {
    for (const postgres::Row& row : rows) lines.push_back(postgres::read_job_line(row));
  }
  postgres::keep_newest_lines(lines, limit);
  return lines;
}

FoundJobs PostgresReader::search(const JobSearch& search) {
  constexpr int matches_column = postgres::count_columns(postgres::job_line_columns);
  // Each view of a function's job walks one tag, and planning that takes far longer than the walk.
  const bool walks_one_tag =
      search.tags.size() == 1 && !search.filter.tenant.empty() && search.filter.key.empty();
  const std::vector<postgres::Rows> walks = postgres::run_walks(
      source_.begin(walks_one_tag ? postgres::Plans::generic : postgres::Plans::custom), search,
      postgres::search_sql);
  FoundJobs found;
  for (const postgres::Rows& rows : walks) {
    std::size_t examined = 0;
    for (const postgres::Row& row : rows) {
      JobLine line = postgres::read_job_line(row);
      examined = row.get<std::size_t>(matches_column + 1);
      if (examined == postgres::examined_by_each(search, walks.size())) {
        found.looked_to = std::max(found.looked_to.value_or(line.id), line.id);
      }
      if (row.get<bool>(matches_column)) found.lines.push_back(std::move(line));
    }
    found.examined += examined;
  }
  // Below the point where one walk has stopped, the others' jobs may not be the next ones.
  std::erase_if(found.lines, [&found](const JobLine& line) { return line.id < found.looked_to; });
  const bool fills_page = walks.size() > 1 && found.lines.size() >= search.limit;
  if (fills_page) found.looked_to.reset();
  postgres::keep_newest_lines(found.lines, search.limit);
  return found;
}

std::vector<Count> PostgresReader::counts() {
  return postgres::job_counts_in(source_.query(postgres::select_job_counts));
}

}  // namespace stepd::storage
