#include "storage/postgres/backlogs/backlog_jobs.hpp"

#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {
namespace {

// It descends the index once for each group.
constexpr const char* select_backlog_groups = R"sql(
WITH RECURSIVE found AS (
  (SELECT type, tenant, priority, job FROM backlog ORDER BY type, tenant, priority, job LIMIT 1)
  UNION ALL
  SELECT next.* FROM found, LATERAL (
    SELECT type, tenant, priority, job FROM backlog
    WHERE (type, tenant, priority) > (found.type, found.tenant, found.priority)
    ORDER BY type, tenant, priority, job LIMIT 1) next)
SELECT * FROM found)sql";

// A group's ranges are a slice of $7 and $8. These joins can only be nested loops, which keep the
// order and stop at the limit; an ORDER BY around them would read every range.
constexpr const char* select_backlog_jobs = R"sql(
SELECT n - 1, of_group.job
FROM unnest($1, $2, $3, $4, $5, $6) WITH ORDINALITY g(type, tenant, priority, count, low, high, n),
LATERAL (
  SELECT of_range.job FROM generate_series(g.low, g.high) place, LATERAL (
    SELECT job FROM backlog WHERE type = g.type AND tenant = g.tenant AND priority = g.priority
      AND job BETWEEN $7[place] AND $8[place]
      AND (SELECT holder IS NULL AND settled_at IS NULL FROM job WHERE id = backlog.job)
    ORDER BY job LIMIT g.count) of_range
  LIMIT g.count) of_group)sql";

void read_backlogs(Connection& connection, std::span<BacklogRead> reads) {
  Array types(Type::bytes);
  Array tenants(Type::bytes);
  Array priorities(Type::integer);
  Array counts(Type::integer);
  Array lows(Type::integer);
  Array highs(Type::integer);
  std::vector<JobId> firsts;
  std::vector<JobId> lasts;
  for (const BacklogRead& read : reads) {
    types.add(read.group->type);
    tenants.add(read.group->tenant);
    priorities.add(read.group->priority);
    counts.add(read.count);
    lows.add(firsts.size() + 1);
    for (const IdRange& range : read.ranges) {
      firsts.push_back(range.first);
      lasts.push_back(range.last);
    }
    highs.add(firsts.size());
  }
  for (const Row& row : connection.query(select_backlog_jobs, types, tenants, priorities, counts,
                                         lows, highs, firsts, lasts)) {
    reads[row.get<std::size_t>(0)].found.push_back(row.get<JobId>(1));
  }
}

}  // namespace

void BacklogJobs::note(const LogNews& news) {
  if (!is_scanned_) return;
  for (const auto& [group, ranges] : news.backlogs) {
    for (const IdRange& range : ranges.all()) backlogs_.note(group, range);
  }
}

bool BacklogJobs::prepare(Connection& connection, const engine::ClaimJobs& ask) {
  if (!is_scanned_) scan(connection);
  return backlogs_.may_serve(ask);
}

Backlogs::Choice BacklogJobs::choose(Connection& connection, const engine::ClaimJobs& ask) {
  connection.send(forbid_sorts);
  Backlogs::Choice choice = backlogs_.choose(
      ask, [&connection](std::span<BacklogRead> reads) { read_backlogs(connection, reads); });
  connection.send(allow_sorts);
  return choice;
}

/// It needs no lock, because whatever is committed later comes as news.
void BacklogJobs::scan(Connection& connection) {
  begin_transaction(connection);
  connection.send(forbid_sorts);
  const Rows rows = connection.send(select_backlog_groups);
  connection.query("COMMIT");
  for (const Row& row : rows) {
    BacklogGroup group;
    IdRange range;
    row.read(0, group.type, group.tenant, group.priority, range.first);
    backlogs_.note(group, range);
  }
  is_scanned_ = true;
}

}  // namespace stepd::storage::postgres
