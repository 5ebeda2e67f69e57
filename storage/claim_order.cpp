#include "storage/claim_order.hpp"

#include <algorithm>
#include <limits>
#include <optional>
#include <queue>
#include <tuple>
#include <utility>

#include "model/record.hpp"

namespace stepd::storage {

using engine::JobId;
using engine::TimePoint;

/// The state of one claim. Keys in its heaps only grow, so an outdated entry is corrected when it
/// reaches the top.
class ClaimOrder::Choice {
 public:
  Choice(ClaimOrder& order, std::span<DueGroup> groups, const engine::ClaimJobs& ask,
         const Read& read)
      : order_(order),
        groups_(groups),
        read_(read),
        held_max_(ask.held_max),
        first_read_(std::min(ask.limit, first_read_max) / std::max<std::size_t>(1, groups.size()) +
                    1),
        cursors_(groups.size()) {
    list_tenants(ask.held);
    if (ask.quotas) apply_quotas(*ask.quotas);
    for (std::size_t group = 0; group < groups.size(); ++group) {
      const std::int32_t priority = cursors_[group].priority;
      by_turn_.emplace(Turn{engine::turn_of(groups[group].earliest, priority), JobId{}}, group);
      if (may_get_job(group)) by_share_[priority].push(share_of(group));
    }
  }

  [[nodiscard]] std::optional<JobId> take_next() {
    if (by_share_.empty()) return std::nullopt;
    const auto priority = leading_priority();
    Tenant* tenant = priority ? next_tenant(*priority) : nullptr;
    if (!priority || tenant == nullptr) return std::nullopt;
    std::optional<std::pair<Turn, std::size_t>> best;
    for (std::size_t group = tenant->first_group; group < tenant->end_group; ++group) {
      const auto turn = cursors_[group].priority >= *priority ? head(group) : std::nullopt;
      if (turn && (!best || *turn < best->first)) best = {*turn, group};
    }
    if (!best) return std::nullopt;
    ++cursors_[best->second].taken;
    ++tenant->held;
    --tenant->room;
    if (tenants_.size() > 1) {
      order_.picks_.push_back({.job = best->first.second,
                               .tenant = cursors_[best->second].tenant,
                               .place_before = *tenant->place});
    }
    *tenant->place = ++order_.last_place_;
    return best->first.second;
  }

  void raise_earliest_times() {
    for (std::size_t group = 0; group < groups_.size(); ++group) {
      const Cursor& cursor = cursors_[group];
      if (cursor.taken < cursor.jobs.size()) {
        groups_[group].earliest = cursor.jobs[cursor.taken].due;
      } else if (cursor.has_all) {
        groups_[group].earliest = TimePoint::max();
      } else if (!cursor.jobs.empty()) {
        groups_[group].earliest = cursor.jobs.back().due;
      }
    }
  }

 private:
  using Turn = std::pair<TimePoint, JobId>;
  using Share = std::tuple<std::size_t, std::uint64_t, std::size_t>;  // held, place, group
  template <typename Entry>
  using MinHeap = std::priority_queue<Entry, std::vector<Entry>, std::greater<>>;

  struct Tenant {
    std::size_t held = 0;
    std::uint64_t* place = nullptr;  // in `ClaimOrder::places_`
    std::size_t first_group = 0;
    std::size_t end_group = 0;
    std::size_t room = std::numeric_limits<std::size_t>::max();  // Its quota leaves this many jobs.
  };
  struct Cursor {
    std::size_t tenant = 0;
    std::int32_t priority = 0;  // It is the group's, as far as the tenant's quota allows.
    std::vector<DueJob> jobs{};
    std::size_t taken = 0;
    bool has_all = false;
  };

  static constexpr std::size_t first_read_max = 4096;

  /// Merges three sequences that are sorted by tenant. A tenant without due jobs loses its place,
  /// and a new one goes just before the tenant that was served last.
  void list_tenants(std::span<const engine::HeldJobs> held) {
    auto& places = order_.places_;
    auto place = places.begin();
    for (std::size_t group = 0; group < groups_.size(); ++group) {
      const std::string_view name = groups_[group].tenant;
      if (group == 0 || name != groups_[group - 1].tenant) {
        while (!held.empty() && held.front().tenant < name) held = held.subspan(1);
        while (place != places.end() && place->first < name) place = places.erase(place);
        if (place == places.end() || place->first != name) {
          place = places.emplace_hint(place, name, order_.last_place_ - 1);
        }
        const bool holds = !held.empty() && held.front().tenant == name;
        tenants_.push_back(
            {.held = holds ? held.front().jobs : 0, .place = &place->second, .first_group = group});
        ++place;
      }
      tenants_.back().end_group = group + 1;
      cursors_[group].tenant = tenants_.size() - 1;
      cursors_[group].priority = groups_[group].priority;
    }
    places.erase(place, places.end());
  }

  void apply_quotas(const engine::ClaimQuotas& limits) {
    for (Tenant& tenant : tenants_) {
      const std::string_view name = groups_[tenant.first_group].tenant;
      tenant.room = limits.room_of(name);
      for (std::size_t group = tenant.first_group; group < tenant.end_group; ++group) {
        cursors_[group].priority = limits.quotas->of(name).capped(groups_[group].priority);
      }
    }
  }

  [[nodiscard]] Tenant& tenant_of(std::size_t group) { return tenants_[cursors_[group].tenant]; }
  [[nodiscard]] bool may_get_job(std::size_t group) {
    return tenant_of(group).held < held_max_ && tenant_of(group).room != 0;
  }
  [[nodiscard]] Share share_of(std::size_t group) {
    const Tenant& tenant = tenant_of(group);
    return {tenant.held, *tenant.place, group};
  }

  /// The turn of the group's next job. Each read goes twice as far as the one before.
  [[nodiscard]] std::optional<Turn> head(std::size_t group) {
    Cursor& cursor = cursors_[group];
    if (cursor.taken == cursor.jobs.size() && !cursor.has_all) {
      const std::size_t count = std::max(first_read_, 2 * cursor.taken);
      cursor.jobs = read_(group, count);
      cursor.has_all = cursor.jobs.size() < count;
    }
    if (cursor.taken >= cursor.jobs.size()) return std::nullopt;
    const DueJob& job = cursor.jobs[cursor.taken];
    return Turn{engine::turn_of(job.due, cursor.priority), job.id};
  }

  [[nodiscard]] std::optional<std::int32_t> leading_priority() {
    while (!by_turn_.empty()) {
      const auto [known, group] = by_turn_.top();
      const auto turn = tenant_of(group).room != 0 ? head(group) : std::nullopt;
      if (turn == known) return cursors_[group].priority;
      by_turn_.pop();
      if (turn) by_turn_.emplace(*turn, group);
    }
    return std::nullopt;
  }

  [[nodiscard]] std::optional<Share> least_share(MinHeap<Share>& shares) {
    while (!shares.empty()) {
      const std::size_t group = std::get<2>(shares.top());
      const Share share = share_of(group);
      const bool takes_part = may_get_job(group) && head(group);
      if (takes_part && share == shares.top()) return share;
      shares.pop();
      if (takes_part) shares.push(share);
    }
    return std::nullopt;
  }

  [[nodiscard]] Tenant* next_tenant(std::int32_t priority) {
    std::optional<Share> least;
    for (auto level = by_share_.lower_bound(priority); level != by_share_.end(); ++level) {
      const auto share = least_share(level->second);
      if (share && (!least || *share < *least)) least = share;
    }
    return least ? &tenant_of(std::get<2>(*least)) : nullptr;
  }

  ClaimOrder& order_;
  std::span<DueGroup> groups_;
  const Read& read_;
  std::size_t held_max_;
  std::size_t first_read_;
  std::vector<Cursor> cursors_;  // one for each group
  std::vector<Tenant> tenants_;
  MinHeap<std::pair<Turn, std::size_t>> by_turn_;
  std::map<std::int32_t, MinHeap<Share>> by_share_;  // by priority
};

std::vector<JobId> ClaimOrder::choose(std::span<DueGroup> groups, const engine::ClaimJobs& ask,
                                      const Read& read) {
  picks_.clear();
  Choice choice(*this, groups, ask, read);
  std::vector<JobId> chosen;
  while (chosen.size() < ask.limit) {
    const auto next = choice.take_next();
    if (!next) break;
    chosen.push_back(*next);
  }
  choice.raise_earliest_times();
  return chosen;
}

void ClaimOrder::keep_only(std::span<const JobId> claimed) {
  std::vector<std::uint64_t*> places;
  places.reserve(places_.size());
  for (auto& [tenant, place] : places_) places.push_back(&place);
  while (!picks_.empty() && std::ranges::find(claimed, picks_.back().job) == claimed.end()) {
    *places.at(picks_.back().tenant) = picks_.back().place_before;
    --last_place_;
    picks_.pop_back();
  }
  picks_.clear();
}

}  // namespace stepd::storage
