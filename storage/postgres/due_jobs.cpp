#include "storage/postgres/due_jobs.hpp"

#include <algorithm>
#include <set>

#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {
namespace {

// Without statistics, another index and a sort may look cheaper than `job_open`.
constexpr const char* forbid_sorts = "SET LOCAL enable_sort = off";
constexpr const char* allow_sorts = "SET LOCAL enable_sort = on";

// One descent of the index for each group.
constexpr const char* select_groups = R"sql(
WITH RECURSIVE found AS (
  (SELECT tenant, priority, target, due FROM job WHERE holder IS NULL AND due IS NOT NULL
   ORDER BY tenant, priority, target, due LIMIT 1)
  UNION ALL
  SELECT next.* FROM found, LATERAL (
    SELECT tenant, priority, target, due FROM job WHERE holder IS NULL AND due IS NOT NULL
      AND (tenant, priority, target) > (found.tenant, found.priority, found.target)
    ORDER BY tenant, priority, target, due LIMIT 1) next)
SELECT * FROM found)sql";

constexpr const char* select_first_later = R"sql(
SELECT n - 1, first.due FROM unnest($1, $2, $3) WITH ORDINALITY g(tenant, priority, target, n),
LATERAL (
  SELECT due FROM job WHERE holder IS NULL
    AND tenant = g.tenant AND priority = g.priority AND target = g.target AND due > $4
  ORDER BY due LIMIT 1) first)sql";

constexpr const char* select_due_jobs = R"sql(
SELECT n - 1, first.due, first.id
FROM unnest($1, $2, $3, $4, $5, $6) WITH ORDINALITY g(tenant, priority, target, due, id, count, n),
LATERAL (
  SELECT due, id FROM job WHERE holder IS NULL
    AND tenant = g.tenant AND priority = g.priority AND target = g.target
    AND (due, id) >= (g.due, g.id) AND due <= $7
  ORDER BY due, id LIMIT g.count) first)sql";

struct GroupColumns {
  Array tenants{Type::bytes};
  Array priorities{Type::integer};
  Array targets{Type::integer};

  void add(const ClaimGroup& group) {
    tenants.add(group.tenant);
    priorities.add(group.priority);
    targets.add(group.target);
  }
};

/// A group that may have due jobs, and what one claim has read of it.
struct Candidate {
  const ClaimGroup* group = nullptr;
  DueJob from{};
  std::vector<DueJob> jobs{};
  bool has_all = false;
  std::size_t wanted = 0;  // read so many

  [[nodiscard]] bool lacks_jobs() const { return !has_all && wanted > jobs.size(); }

  /// What has not been read yet is made up, as early as it can be.
  [[nodiscard]] std::vector<DueJob> first(std::size_t count) {
    wanted = std::max(wanted, count);
    std::vector<DueJob> found = jobs;
    found.resize(has_all ? std::min(count, jobs.size()) : count, jobs.empty() ? from : jobs.back());
    return found;
  }

  [[nodiscard]] std::optional<DueJob> first_apart_from(const std::set<JobId>& chosen) const {
    for (const DueJob& job : jobs) {
      if (!chosen.contains(job.id)) return job;
    }
    if (has_all) return std::nullopt;
    return jobs.empty() ? from : jobs.back();
  }
};

bool is_for_others(const ClaimGroup& group, const engine::ClaimJobs& ask) {
  return std::ranges::binary_search(ask.foreign_targets, group.target);
}

bool may_get_job(const ClaimGroup& group, const engine::ClaimJobs& ask) {
  const auto held = std::ranges::lower_bound(ask.held, group.tenant, {}, &engine::HeldJobs::tenant);
  const bool holds_some = held != ask.held.end() && held->tenant == group.tenant;
  return ask.limit != 0 && !is_for_others(group, ask) &&
         (holds_some ? held->jobs : 0) < ask.held_max;
}

/// Also reads the `count` unread groups with the earliest turn, in case the choice comes to them.
void read_ahead(std::vector<Candidate>& candidates, std::size_t count, std::size_t jobs_each) {
  std::vector<Candidate*> unread;
  for (Candidate& each : candidates) {
    if (each.wanted == 0) unread.push_back(&each);
  }
  const auto end = unread.begin() + static_cast<std::ptrdiff_t>(std::min(count, unread.size()));
  std::ranges::nth_element(unread, end, {}, [](const Candidate* each) {
    return engine::turn_of(each->from.due, each->group->priority);
  });
  std::for_each(unread.begin(), end, [jobs_each](Candidate* each) { each->wanted = jobs_each; });
}

void read_wanted(Connection& connection, std::vector<Candidate>& candidates, TimePoint now) {
  std::vector<Candidate*> asked;
  GroupColumns groups;
  Array times(Type::integer);
  Array ids(Type::integer);
  Array counts(Type::integer);
  for (Candidate& each : candidates) {
    if (!each.lacks_jobs()) continue;
    asked.push_back(&each);
    groups.add(*each.group);
    times.add(each.from.due);
    ids.add(each.from.id);
    counts.add(each.wanted);
    each.jobs.clear();
  }
  const Rows rows = connection.query(select_due_jobs, groups.tenants, groups.priorities,
                                     groups.targets, times, ids, counts, now);
  for (const Row& row : rows) {
    asked.at(row.get<std::size_t>(0))->jobs.push_back({row.get<TimePoint>(1), row.get<JobId>(2)});
  }
  for (Candidate* each : asked) {
    std::ranges::sort(each->jobs);
    each->has_all = each->jobs.size() < each->wanted;
  }
}

/// ClaimOrder asks for one group at a time, which would be a round trip each. So it first runs on
/// made-up jobs; all that it asked for is read in one statement, and it runs again.
DueJobs::Choice choose_among(Connection& connection, std::vector<Candidate>& candidates,
                             const ClaimOrder& order, TimePoint now, const engine::ClaimJobs& ask) {
  constexpr std::size_t jobs_ahead_max = 4096;
  for (std::size_t groups_ahead = 16;; groups_ahead = std::min(4 * groups_ahead, jobs_ahead_max)) {
    std::vector<DueGroup> groups;
    groups.reserve(candidates.size());
    for (const Candidate& each : candidates) {
      groups.push_back({each.group->tenant, each.group->priority, each.from.due});
    }
    DueJobs::Choice choice{.order = order};
    choice.jobs = choice.order.choose(groups, ask, [&](std::size_t group, std::size_t count) {
      return candidates[group].first(count);
    });
    if (std::ranges::none_of(candidates, &Candidate::lacks_jobs)) return choice;
    read_ahead(candidates, groups_ahead, std::min(ask.limit, jobs_ahead_max) / groups.size() + 1);
    read_wanted(connection, candidates, now);
  }
}

}  // namespace

void DueJobs::note(const LogNews& news) {
  for (const auto& [group, at] : news.due) noted_.note_due(group, at);
}

bool DueJobs::prepare(Connection& connection, TimePoint now, const engine::ClaimJobs& ask) {
  if (!is_scanned_) scan(connection);
  advance(now);
  const auto is_candidate = [&ask](const auto& each) {
    return each.second.due && may_get_job(each.first, ask);
  };
  if (std::ranges::any_of(groups_, is_candidate)) return true;
  if (!has_doubts(ask)) return false;
  begin_transaction(connection);
  connection.send(forbid_sorts);
  const Probe later = probe(connection, ask);
  connection.query("COMMIT");
  later.apply();
  return false;
}

DueJobs::Choice DueJobs::choose(Connection& connection, const engine::ClaimJobs& ask) {
  advance(now_);
  connection.send(forbid_sorts);
  const Probe later = probe(connection, ask);
  std::vector<Candidate> candidates;
  for (const auto& [group, bounds] : groups_) {
    if (bounds.due && !is_for_others(group, ask)) candidates.push_back({&group, *bounds.due});
  }
  Choice choice = choose_among(connection, candidates, order_, now_, ask);
  connection.sync();
  later.apply();
  connection.send(allow_sorts);
  const std::set<JobId> chosen(choice.jobs.begin(), choice.jobs.end());
  for (const Candidate& each : candidates) {
    if (each.wanted != 0) choice.rest.emplace_back(*each.group, each.first_apart_from(chosen));
  }
  return choice;
}

void DueJobs::Choice::pass_over() {
  for (auto& [group, first] : rest) {
    if (first && first->id == jobs.front()) ++first->id.value;
  }
  jobs.clear();
}

void DueJobs::keep(Choice choice) {
  order_ = std::move(choice.order);
  for (const auto& [group, first] : choice.rest) groups_[group].due = first;
}

std::optional<TimePoint> DueJobs::next_due(const engine::ClaimJobs& ask) const {
  TimePoint next = TimePoint::max();
  for (const auto& [group, bounds] : groups_) {
    if (!is_for_others(group, ask)) next = std::min(next, bounds.later);
  }
  return next == TimePoint::max() ? std::nullopt : std::optional(next);
}

/// It needs no lock: whatever is committed later comes as news.
void DueJobs::scan(Connection& connection) {
  begin_transaction(connection);
  connection.send(forbid_sorts);
  const Rows rows = connection.send(select_groups);
  connection.query("COMMIT");
  groups_.clear();
  noted_ = {};
  for (const Row& row : rows) {
    ClaimGroup group;
    const int due = row.read(0, group.tenant, group.priority, group.target);
    noted_.note_due(std::move(group), row.get<TimePoint>(due));
  }
  is_scanned_ = true;
}

void DueJobs::advance(TimePoint now) {
  for (const auto& [group, at] : std::exchange(noted_.due, {})) {
    TimePoint& later = groups_[group].later;
    later = std::min(later, at);
  }
  const bool is_set_back = now < std::exchange(now_, now);
  for (auto& [group, bounds] : groups_) {
    if (is_set_back && bounds.due) {
      bounds = {.later = std::min(bounds.later, bounds.due->due), .is_doubtful = true};
    }
    if (bounds.later > now) continue;
    const DueJob first{.due = bounds.later};
    bounds.due = std::min(bounds.due.value_or(first), first);
    bounds.is_doubtful = true;
  }
  std::erase_if(groups_, [](const auto& each) {
    return !each.second.due && each.second.later == TimePoint::max();
  });
}

bool DueJobs::has_doubts(const engine::ClaimJobs& ask) const {
  return std::ranges::any_of(groups_, [&ask](const auto& each) {
    return each.second.is_doubtful && !is_for_others(each.first, ask);
  });
}

DueJobs::Probe DueJobs::probe(Connection& connection, const engine::ClaimJobs& ask) {
  Probe probe;
  GroupColumns groups;
  for (auto& [group, bounds] : groups_) {
    if (!bounds.is_doubtful || is_for_others(group, ask)) continue;
    probe.bounds.push_back(&bounds);
    groups.add(group);
  }
  if (probe.bounds.empty()) return probe;
  probe.rows =
      connection.send(select_first_later, groups.tenants, groups.priorities, groups.targets, now_);
  return probe;
}

void DueJobs::Probe::apply() const {
  for (Bounds* each : bounds) *each = {.due = each->due};
  for (const Row& row : rows) bounds.at(row.get<std::size_t>(0))->later = row.get<TimePoint>(1);
}

}  // namespace stepd::storage::postgres
