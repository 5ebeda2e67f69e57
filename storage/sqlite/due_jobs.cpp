#include "storage/sqlite/due_jobs.hpp"

#include <algorithm>
#include <string_view>

#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

// Rebuilding one group's bounds costs about as much as this many lookups by id.
constexpr std::size_t lookups_per_group = 8;

// Before every due time, and far enough from the type's limit for `turn_of`.
constexpr TimePoint long_ago{engine::Duration::min() / 2};

constexpr std::string_view select_group_of =
    "SELECT tenant, priority, due FROM job WHERE id = ? AND due IS NOT NULL";

// In the order of the index and from the index alone: nothing is sorted or looked up.
constexpr std::string_view select_due_between = R"sql(
SELECT id, due FROM job INDEXED BY job_open
WHERE settled_at IS NULL AND priority = ? AND tenant = ? AND due >= ? AND due <= ?
ORDER BY due)sql";

}  // namespace

DueJobs::DueJobs(Database& database, const ClaimedJobs& claimed)
    : claimed_(claimed),
      next_priority_(database, "SELECT priority FROM" + open_jobs() +
                                   "AND priority > ? ORDER BY priority LIMIT 1"),
      next_tenant_(database, "SELECT tenant, due FROM" + open_jobs() +
                                 "AND priority = ? AND tenant >= ? ORDER BY tenant, due LIMIT 1"),
      group_of_(database, select_group_of),
      due_(database, select_due_between) {}

std::vector<std::pair<DueJobs::Group, TimePoint>> DueJobs::scan() {
  std::vector<std::pair<Group, TimePoint>> groups;
  for (std::int64_t priority = engine::priority_min - 1;;) {
    Rows priorities = next_priority_.query(priority);
    if (!priorities.next()) return groups;
    priority = priorities.integer(0);
    for (std::string from;; from.push_back('\0')) {  // the least text above the last tenant
      Rows tenants = next_tenant_.query(priority, from);
      if (!tenants.next()) break;
      from = tenants.bytes(0);
      // Paused and parked jobs have no due time, and come first.
      groups.emplace_back(Group{from, static_cast<std::int32_t>(priority)},
                          time_of(tenants.maybe_integer(1)).value_or(long_ago));
    }
  }
}

void DueJobs::refresh(TimePoint now) {
  if (now < now_) forget();  // the clock was set back
  now_ = now;
  const auto lower = [this](Group group, TimePoint due) {
    TimePoint& later = groups_[std::move(group)].later;
    later = std::min(later, due);
  };
  if (!is_cached_) {
    groups_.clear();
    for (auto& [group, due] : scan()) lower(std::move(group), due);
    scanned_ = groups_.size();
    is_cached_ = true;
  }
  for (const JobId job : noted_) {
    Rows found = group_of_.query(job.value);
    if (!found.next()) continue;
    lower({found.bytes(0), static_cast<std::int32_t>(found.integer(1))}, time_of(found.integer(2)));
  }
  noted_.clear();
  noted_max_ = lookups_per_group * std::max(scanned_, groups_.size());
}

std::vector<JobId> DueJobs::choose(TimePoint now, const engine::ClaimJobs& ask) {
  if (std::exchange(foreign_targets_, ask.foreign_targets) != ask.foreign_targets) forget();
  refresh(now);
  std::vector<DueGroup> due;
  std::vector<Bounds*> bounds_of_due;
  for (auto each = groups_.begin(); each != groups_.end();) {
    auto& [group, bounds] = *each;
    if (bounds.later <= now) {
      bounds.due = std::min(bounds.due, bounds.later);
      bounds.later = first_later(group);
    }
    if (bounds.due != TimePoint::max()) {
      due.push_back({group.first, group.second, bounds.due});
      bounds_of_due.push_back(&bounds);
    }
    const bool is_empty = std::min(bounds.due, bounds.later) == TimePoint::max();
    each = is_empty ? groups_.erase(each) : std::next(each);
  }
  std::vector<JobId> chosen = order_.choose(
      due, ask, [&](std::size_t group, std::size_t count) { return read(due[group], now, count); });
  for (std::size_t group = 0; group < due.size(); ++group) {
    bounds_of_due[group]->due = due[group].earliest;
  }
  return chosen;
}

std::optional<TimePoint> DueJobs::next_due() {
  const auto later = [](const auto& entry) { return entry.second.later; };
  const auto least = std::ranges::min_element(groups_, {}, later);
  if (least == groups_.end() || least->second.later == TimePoint::max()) return std::nullopt;
  least->second.later = first_later(least->first);
  TimePoint next = least->second.later;
  // Finds something only if the job behind the least bound has been loaded or changed since.
  for (auto& [group, bounds] : groups_) {
    if (bounds.later >= next) continue;
    bounds.later = first_later(group);
    next = std::min(next, bounds.later);
  }
  return next == TimePoint::max() ? std::nullopt : std::optional(next);
}

std::vector<DueJob> DueJobs::read(const DueGroup& group, TimePoint until, std::size_t count) {
  std::vector<DueJob> jobs;
  Rows found =
      due_.query(std::int64_t{group.priority}, group.tenant, column(group.earliest), column(until));
  while (jobs.size() < count && found.next()) {
    const JobId id{found.integer(0)};
    const auto target = targets_.find(id.value);
    if (target != targets_.end() && std::ranges::binary_search(foreign_targets_, target->second))
      continue;
    if (claimed_.find(id) == nullptr) jobs.push_back({time_of(found.integer(1)), id});
  }
  return jobs;
}

TimePoint DueJobs::first_later(const Group& group) {
  if (now_ == TimePoint::max()) return TimePoint::max();
  const auto jobs =
      read({group.first, group.second, now_ + engine::Duration(1)}, TimePoint::max(), 1);
  return jobs.empty() ? TimePoint::max() : jobs.front().due;
}

}  // namespace stepd::storage::sqlite
