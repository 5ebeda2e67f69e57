#include "storage/postgres/due_jobs.hpp"

#include <algorithm>
#include <set>

#include "storage/claim_candidate.hpp"
#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {
namespace {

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

bool is_for_others(const ClaimGroup& group, const engine::ClaimJobs& ask) {
  return std::ranges::binary_search(ask.foreign_targets, group.target);
}

bool may_get_job(const ClaimGroup& group, const engine::ClaimJobs& ask) {
  const auto held = std::ranges::lower_bound(ask.held, group.tenant, {}, &engine::HeldJobs::tenant);
  const bool holds_some = held != ask.held.end() && held->tenant == group.tenant;
  const bool has_room = !ask.quotas || ask.quotas->room_of(group.tenant) != 0;
  return ask.limit != 0 && has_room && !is_for_others(group, ask) &&
         (holds_some ? held->jobs : 0) < ask.held_max;
}

/// `names` has the group of each candidate.
void read_wanted(Connection& connection, std::span<ClaimCandidate> candidates,
                 std::span<const ClaimGroup* const> names, TimePoint now) {
  std::vector<ClaimCandidate*> asked;
  GroupColumns groups;
  Array times(Type::integer);
  Array ids(Type::integer);
  Array counts(Type::integer);
  for (std::size_t at = 0; at < candidates.size(); ++at) {
    ClaimCandidate& each = candidates[at];
    if (!each.lacks_jobs()) continue;
    asked.push_back(&each);
    groups.add(*names[at]);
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
  for (ClaimCandidate* each : asked) {
    std::ranges::sort(each->jobs);
    each->has_all = each->jobs.size() < each->wanted;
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
  std::vector<ClaimCandidate> candidates;
  std::vector<const ClaimGroup*> names;
  for (const auto& [group, bounds] : groups_) {
    const std::optional<DueJob> from = bounds.due;
    if (!from || is_for_others(group, ask)) continue;
    candidates.push_back({group.tenant, group.priority, *from});
    names.push_back(&group);
  }
  Choice choice;
  for (std::size_t round = 0;; ++round) {
    choice.order = order_;
    choice.jobs = try_choice(choice.order, candidates, ask, round);
    if (std::ranges::none_of(candidates, &ClaimCandidate::lacks_jobs)) break;
    read_wanted(connection, candidates, names, now_);
  }
  connection.sync();
  later.apply();
  connection.send(allow_sorts);
  const std::set<JobId> chosen(choice.jobs.begin(), choice.jobs.end());
  for (std::size_t at = 0; at < candidates.size(); ++at) {
    const ClaimCandidate& each = candidates[at];
    if (each.wanted != 0) choice.rest.emplace_back(*names[at], each.first_apart_from(chosen));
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
  const Rows rows = connection.send(std::string(due_groups_sql) + "SELECT * FROM found");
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
