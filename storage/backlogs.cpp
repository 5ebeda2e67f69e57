#include "storage/backlogs.hpp"

#include <algorithm>
#include <set>

namespace stepd::storage {
namespace {

using RangesByGroup = std::map<BacklogGroup, IdRanges>;

/// One entry of a claim's `backlogs`, with a candidate for each group of its type.
struct AskedBacklog {
  const engine::BacklogRoom* room = nullptr;
  std::vector<RangesByGroup::const_iterator> groups{};
  std::vector<ClaimCandidate> candidates{};
};

DueJob due_since_creation(JobId id) { return {engine::created_at(id), id}; }

RangesByGroup::const_iterator first_group_of(const RangesByGroup& groups, const std::string& type) {
  return groups.lower_bound({.type = type, .priority = engine::priority_min});
}

bool has_group_of(const RangesByGroup& groups, const std::string& type) {
  const auto first = first_group_of(groups, type);
  return first != groups.end() && first->first.type == type;
}

std::vector<AskedBacklog> asked_backlogs(const RangesByGroup& groups,
                                         const engine::ClaimJobs& ask) {
  std::vector<AskedBacklog> asked;
  for (const engine::BacklogRoom& room : ask.backlogs) {
    AskedBacklog backlog{.room = &room};
    for (auto each = first_group_of(groups, room.type);
         each != groups.end() && each->first.type == room.type; ++each) {
      backlog.groups.push_back(each);
      backlog.candidates.push_back({each->first.tenant, each->first.priority,
                                    due_since_creation(each->second.all().front().first)});
    }
    if (!backlog.groups.empty()) asked.push_back(std::move(backlog));
  }
  return asked;
}

/// Reads for all types at once. Returns false if no candidate lacked jobs.
bool read_lacking(std::span<AskedBacklog> asked, const Backlogs::Read& read) {
  std::vector<BacklogRead> reads;
  std::vector<ClaimCandidate*> lacking;
  for (AskedBacklog& backlog : asked) {
    for (std::size_t at = 0; at < backlog.groups.size(); ++at) {
      ClaimCandidate& candidate = backlog.candidates[at];
      if (!candidate.lacks_jobs()) continue;
      const auto& [group, ranges] = *backlog.groups[at];
      reads.push_back({&group, ranges.all(), candidate.wanted});
      lacking.push_back(&candidate);
    }
  }
  if (reads.empty()) return false;
  read(reads);
  for (std::size_t at = 0; at < reads.size(); ++at) {
    ClaimCandidate& candidate = *lacking[at];
    candidate.jobs.resize(reads[at].found.size());
    std::ranges::transform(reads[at].found, candidate.jobs.begin(), due_since_creation);
    candidate.has_all = candidate.jobs.size() < candidate.wanted;
  }
  return true;
}

}  // namespace

std::vector<BacklogGroup> backlog_groups(const std::string& tenant, const engine::JobHead& head) {
  if (head.needs.empty() || head.settled_at) return {};
  std::vector<BacklogGroup> groups{{head.needs, tenant, head.priority}};
  for (const std::string& type : head.also_needs) {
    if (type != head.needs) groups.push_back({type, tenant, head.priority});
  }
  return groups;
}

void IdRanges::add(IdRange range) {
  constexpr std::size_t ranges_max = 16;
  const auto begin = std::ranges::lower_bound(ranges_, range.first, {}, &IdRange::last);
  const auto end = std::ranges::upper_bound(ranges_, range.last, {}, &IdRange::first);
  if (begin != end) {
    range = {std::min(range.first, begin->first), std::max(range.last, (end - 1)->last)};
  }
  ranges_.insert(ranges_.erase(begin, end), range);
  if (ranges_.size() <= ranges_max) return;
  const auto gap_before = [](auto at) { return at->first.value - (at - 1)->last.value; };
  auto closest = ranges_.begin() + 1;
  for (auto each = closest; each != ranges_.end(); ++each) {
    if (gap_before(each) <= gap_before(closest)) closest = each;
  }
  (closest - 1)->last = closest->last;
  ranges_.erase(closest);
}

void IdRanges::drop_before(JobId id) {
  std::erase_if(ranges_, [id](const IdRange& range) { return range.last < id; });
  if (!ranges_.empty()) ranges_.front().first = std::max(ranges_.front().first, id);
}

bool Backlogs::may_serve(const engine::ClaimJobs& ask) const {
  return std::ranges::any_of(ask.backlogs, [this](const engine::BacklogRoom& room) {
    return room.jobs != 0 && (has_group_of(groups_, room.type) || has_group_of(noted_, room.type));
  });
}

Backlogs::Choice Backlogs::choose(const engine::ClaimJobs& ask, const Read& read) {
  for (const auto& [group, ranges] : std::exchange(noted_, {})) {
    IdRanges& known = groups_[group];
    for (const IdRange& range : ranges.all()) known.add(range);
  }
  std::vector<AskedBacklog> asked = asked_backlogs(groups_, ask);
  engine::ClaimJobs of_type{.held = ask.held, .quotas = ask.quotas};
  Choice choice;
  for (std::size_t round = 0; round == 0 || read_lacking(asked, read); ++round) {
    choice = {};
    std::set<JobId> taken;
    for (AskedBacklog& backlog : asked) {
      const std::string& type = backlog.room->type;
      ClaimOrder& order = choice.orders.try_emplace(type, orders_[type]).first->second;
      of_type.limit = std::min(backlog.room->jobs, ask.limit - choice.jobs.size());
      const std::vector<JobId> jobs = try_choice(order, backlog.candidates, of_type, round, taken);
      choice.jobs.insert(choice.jobs.end(), jobs.begin(), jobs.end());
      if (&backlog != &asked.back()) taken.insert(jobs.begin(), jobs.end());
    }
  }
  for (AskedBacklog& backlog : asked) {
    for (std::size_t at = 0; at < backlog.groups.size(); ++at) {
      if (backlog.candidates[at].wanted == 0) continue;
      choice.read.emplace_back(backlog.groups[at]->first, std::move(backlog.candidates[at]));
    }
  }
  return choice;
}

void Backlogs::keep(const Choice& choice) {
  const std::set<JobId> taken(choice.jobs.begin(), choice.jobs.end());
  for (const auto& [group, candidate] : choice.read) {
    IdRanges& ranges = groups_[group];
    const std::optional<DueJob> left = candidate.first_apart_from(taken);
    if (left) ranges.drop_before({left->id.value + (taken.contains(left->id) ? 1 : 0)});
    if (!left || ranges.all().empty()) groups_.erase(group);
  }
  for (const auto& [type, order] : choice.orders) {
    if (has_group_of(groups_, type)) {
      (orders_[type] = order).keep_only(choice.jobs);
    } else {
      orders_.erase(type);
    }
  }
}

}  // namespace stepd::storage
