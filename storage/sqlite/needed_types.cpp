#include "storage/sqlite/needed_types.hpp"

#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

constexpr std::string_view insert_backlog_entry =
    "INSERT OR IGNORE INTO backlog (type, tenant, priority, job) VALUES (?, ?, ?, ?)";

constexpr std::string_view delete_backlog_entry =
    "DELETE FROM backlog WHERE type = ? AND tenant = ? AND priority = ? AND job = ?";

constexpr std::string_view select_jobs_of_type = R"sql(
SELECT id FROM backlog CROSS JOIN job ON id = backlog.job WHERE type = ? AND needs <> ''
LIMIT ?)sql";

// With its `wait` kept, the new due time would count as the end of a deadline or a sleep.
constexpr std::string_view offer_job = R"sql(
UPDATE job SET needs = '', wait = iif(due > ?1, 0, wait), due = min(coalesce(due, ?1), ?1)
WHERE id = ?2)sql";

// With `>`, SQLite would step through all rows that are equal.
constexpr std::string_view select_next_backlog_group = R"sql(
SELECT type, tenant, priority, job FROM backlog WHERE (type, tenant, priority) >= (?, ?, ?)
ORDER BY type, tenant, priority, job LIMIT 1)sql";

constexpr std::string_view select_backlog_between = R"sql(
SELECT job FROM backlog WHERE type = ? AND tenant = ? AND priority = ? AND job BETWEEN ? AND ?
ORDER BY job)sql";

BacklogGroup backlog_group_in(const Rows& found) {
  return {found.bytes(0), found.bytes(1), static_cast<std::int32_t>(found.integer(2))};
}

}  // namespace

NeededTypes::NeededTypes(Database& database, const ClaimedJobs& claimed)
    : claimed_(claimed),
      first_group_(database, "SELECT needs, tenant, priority FROM job WHERE id = ?"),
      other_types_(database, "SELECT type FROM also_needed WHERE job = ?"),
      insert_other_(database, "INSERT INTO also_needed (job, type) VALUES (?, ?)"),
      delete_others_(database, "DELETE FROM also_needed WHERE job = ?"),
      insert_entry_(database, insert_backlog_entry),
      delete_entry_(database, delete_backlog_entry),
      jobs_of_type_(database, select_jobs_of_type),
      offer_(database, offer_job),
      next_group_(database, select_next_backlog_group),
      jobs_between_(database, select_backlog_between) {}

void NeededTypes::insert(const NewJob& job) {
  add(job.id, job.tenant, job.head);
  if (job.claimed || !is_scanned_) return;
  for (const BacklogGroup& group : backlog_groups(job.tenant, job.head)) {
    backlogs_.note(group, {job.id, job.id});
  }
}

void NeededTypes::add(JobId job, const std::string& tenant, const engine::JobHead& head) {
  if (head.needs.empty()) return;
  for (const std::string& type : head.also_needs) insert_other_.run(job.value, type);
  for (const BacklogGroup& group : backlog_groups(tenant, head)) {
    insert_entry_.run(group.type, group.tenant, std::int64_t{group.priority}, job.value);
  }
}

void NeededTypes::replace(JobId job, const engine::JobHead& head) {
  const BacklogGroup first = first_group(job);
  remove(job, first);
  add(job, first.tenant, head);
}

void NeededTypes::remove(JobId job, const BacklogGroup& first) {
  const std::vector<BacklogGroup> groups = all_groups(job, first);
  for (const BacklogGroup& group : groups) {
    delete_entry_.run(group.type, group.tenant, std::int64_t{group.priority}, job.value);
  }
  if (groups.size() > 1) delete_others_.run(job.value);
}

BacklogGroup NeededTypes::first_group(JobId job) {
  Rows found = first_group_.query(job.value);
  return found.next() ? backlog_group_in(found) : BacklogGroup{};
}

std::vector<BacklogGroup> NeededTypes::all_groups(JobId job, const BacklogGroup& first) {
  if (first.type.empty()) return {};
  std::vector<BacklogGroup> groups{first};
  for (Rows found = other_types_.query(job.value); found.next();) {
    groups.push_back({found.bytes(0), first.tenant, first.priority});
  }
  return groups;
}

std::size_t NeededTypes::offer(const std::string& type, TimePoint now, std::size_t limit) {
  const std::vector<JobId> jobs = jobs_in(jobs_of_type_.query(type, row_limit(limit)));
  for (const JobId job : jobs) {
    remove(job, first_group(job));
    offer_.run(column(now), job.value);
  }
  return jobs.size();
}

void NeededTypes::note(JobId job) {
  if (!is_scanned_) return;
  for (const BacklogGroup& group : all_groups(job, first_group(job))) {
    backlogs_.note(group, {job, job});
  }
}

Backlogs::Choice NeededTypes::choose(const engine::ClaimJobs& ask) {
  if (!is_scanned_) scan();
  return backlogs_.choose(ask, [this](std::span<BacklogRead> reads) {
    for (BacklogRead& each : reads) read(each);
  });
}

void NeededTypes::scan() {
  for (BacklogGroup group;;) {
    Rows found = next_group_.query(group.type, group.tenant, std::int64_t{group.priority} + 1);
    if (!found.next()) break;
    group = backlog_group_in(found);
    backlogs_.note(group, {.first = {found.integer(3)}});
  }
  is_scanned_ = true;
}

void NeededTypes::read(BacklogRead& wanted) {
  const BacklogGroup& group = *wanted.group;
  for (const IdRange& range : wanted.ranges) {
    Rows found = jobs_between_.query(group.type, group.tenant, std::int64_t{group.priority},
                                     range.first.value, range.last.value);
    while (found.next()) {
      const JobId id{found.integer(0)};
      if (claimed_.find(id) == nullptr) wanted.found.push_back(id);
      if (wanted.found.size() == wanted.count) return;
    }
  }
}

}  // namespace stepd::storage::sqlite
