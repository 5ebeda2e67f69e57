#include <algorithm>
#include <iterator>
#include <tuple>

#include "storage/permits.hpp"
#include "storage/semaphore_rules.hpp"

/// The part of `Permits` that decides which waiters go next (Q2, Q5, Q9).
namespace stepd::storage {

using engine::Permit;
using engine::PermitState;
using engine::SemaphoreLevel;

namespace {

/// What a semaphore may grant in a commit whose `grants_max` others have used up.
constexpr std::int64_t grants_least = 16;

/// A trial call is chosen among so many waiters from each end of the line.
constexpr std::size_t trial_candidates = 100;

}  // namespace

bool goes_before(const Permit& one, const Permit& other) {
  return std::tuple(rank_of(one), one.round, one.passed_at, one.turn, one.ticket) <
         std::tuple(rank_of(other), other.round, other.passed_at, other.turn, other.ticket);
}

void Permits::displace_passed() {
  std::vector<LineEnd> ends;
  for (auto& [name, semaphore] : semaphores_) {
    Semaphore& state = semaphore.state;
    if (semaphore.new_ranks.empty() || state.counts.granted == 0 || !has_line(name.owner)) continue;
    adapt(state, level(name), now_);
    if (grantable(state, level(name), now_) == state.counts.waiting) continue;
    std::ranges::sort(semaphore.new_ranks);
    ends.push_back({.name = name,
                    .rank_min = semaphore.new_ranks.front() + 1,
                    .is_back = true,
                    .limit = semaphore.new_ranks.size()});
  }
  const std::vector<std::vector<Permit>> found = rows_.line_ends(ends);
  for (std::size_t end = 0; end < ends.size(); ++end) {
    const std::vector<std::int64_t> ranks = open(ends[end].name).new_ranks;
    const std::vector<Permit>& last = found.at(end);
    for (std::size_t at = 0; at < last.size() && ranks.at(at) < rank_of(last[at]); ++at) {
      send_back(last[at], 0);
    }
  }
}

void Permits::pass_keys() {
  std::vector<Permit> passing;
  for (auto& [name, semaphore] : semaphores_) {
    if (!name.key) continue;
    std::ranges::move(choose(semaphore, grants_max - std::ssize(passing)),
                      std::back_inserter(passing));
  }
  std::vector<Permit> passed = passing;
  assign_rounds(passed);
  for (std::size_t at = 0; at < passed.size(); ++at) {
    Permit& permit = passed[at];
    permit.state = PermitState::waiting;
    change(passing[at], permit);
    OpenSemaphore& overall = open({permit.owner});
    if (const PermitId id{permit.job, permit.slot}; unwritten_.contains(id)) {
      overall.new_waiters.push_back(id);
    } else {
      overall.passed.push_back(std::move(permit));
    }
  }
}

/// Each rank has its own rounds, and a key has one permit in a round. A permit joins the round
/// after the last one of its key, or else the one after the current round, which is that of the
/// first waiter. The current round therefore never grows, and so it ends.
void Permits::assign_rounds(std::vector<Permit>& passing) {
  using Line = std::pair<SemaphoreName, std::int64_t>;  // with a rank
  std::map<Line, std::int64_t> rounds;  // the current one of an owner, and the last one of a key
  std::vector<LineEnd> ends;
  const auto ask = [&](const SemaphoreName& name, std::int64_t rank) {
    if (!rounds.try_emplace({name, rank}).second) return;
    ends.push_back(
        {.name = name, .rank_min = rank, .rank_max = rank, .is_back = name.key.has_value()});
  };
  for (const Permit& permit : passing) {
    if (!has_line(permit.owner)) continue;
    ask({permit.owner}, rank_of(permit));
    const SemaphoreName key{permit.owner, permit.key};
    if (open(key).state.counts.granted != 0) ask(key, rank_of(permit));
  }
  const std::vector<std::vector<Permit>> found = rows_.line_ends(ends);
  for (std::size_t end = 0; end < ends.size(); ++end) {
    if (!found.at(end).empty()) rounds[{ends[end].name, ends[end].rank_min}] = found[end][0].round;
  }
  for (Permit& permit : passing) {
    const std::int64_t current = rounds[{{permit.owner}, rank_of(permit)}];
    std::int64_t& last = rounds[{{permit.owner, permit.key}, rank_of(permit)}];
    if (!has_keys(policy(permit.owner))) {
      permit.round = 0;  // new requests have no key, and must not pass it
    } else if (permit.round < 0) {
      permit.round = current;  // it has had its turn, and could not use it
    } else {
      last = std::max(last, current) + 1;
      permit.round = last;
      permit.passed_at = now_;
    }
  }
}

std::int64_t Permits::last_round(const Permit& permit) {
  const SemaphoreName name{permit.owner, permit.key};
  if (open(name).state.counts.waiting == 0) return 0;
  const std::vector<Permit> last =
      rows_.line_ends({{.name = name, .state = PermitState::waiting_for_key, .is_back = true}})
          .at(0);
  return last.empty() ? 0 : last.front().round;
}

void Permits::grant_overall() {
  std::int64_t budget = grants_max;
  for (auto& [name, semaphore] : semaphores_) {
    if (name.key) continue;
    for (const Permit& waiter : choose(semaphore, budget)) {
      Permit granted = waiter;
      granted.state = PermitState::granted;
      change(waiter, granted);
      news_.insert_or_assign({waiter.job, waiter.slot}, std::move(granted));
      --budget;
    }
  }
}

bool Permits::has_line(const engine::SemaphoreOwner& owner) {
  const std::optional<Semaphore>& stored = open({owner}).stored;
  return stored && stored->counts.waiting > 0;
}

std::vector<Permit> Permits::choose(OpenSemaphore& semaphore, std::int64_t budget) {
  Semaphore& state = semaphore.state;
  const SemaphoreLevel& numbers = level(state.name);
  adapt(state, numbers, now_);
  if (doubted_breakers_.contains(state.name)) spare_bystander(state);
  const std::int64_t count =
      std::min(std::max(budget, grants_least), grantable(state, numbers, now_));
  if (count == 0 || is_paused(state.name)) return {};
  if (!state.open) return first_waiters(semaphore, static_cast<std::size_t>(count));
  std::vector<Permit> chosen = choose_trial(semaphore);
  if (!chosen.empty()) state.trial = chosen.front().ticket;
  return chosen;
}

std::optional<Permit> Permits::bystander(const Semaphore& breaker) {
  if (!breaker.open || breaker.failed_by == 0 || breaker.counts.waiting == 0) return std::nullopt;
  write_new_permits();
  return rows_.waiter_of_another(breaker.name, breaker.failed_by);
}

void Permits::spare_bystander(Semaphore& breaker) {
  if (!bystander(breaker)) return;
  breaker.failed_at = std::min(breaker.failed_at, now_ - level(breaker.name).breaker_pause);
  if (breaker.trial == 0) return;
  for (const Permit& holder : rows_.holders(breaker.name, grants_max)) {
    if (holder.ticket == breaker.trial && holder.caller == breaker.failed_by) breaker.trial = 0;
  }
}

/// A call that has failed before says least about the partner. Among equals, the oldest and the
/// newest alternate, so that neither a backlog nor a stream of bad calls takes every trial.
std::vector<Permit> Permits::choose_trial(const OpenSemaphore& semaphore) {
  const Semaphore& state = semaphore.state;
  const SemaphoreLevel& numbers = level(state.name);
  const bool is_rate_spent = next_by_rate(state, numbers).value_or(engine::TimePoint::max()) > now_;
  if (auto other = bystander(state)) {
    // A spent rate admits only a compensation. The bystander then takes over the trial.
    if (other->first || !is_rate_spent) return {*std::move(other)};
  }
  std::vector<Permit> waiters = first_waiters(semaphore, trial_candidates);
  if (waiters.empty()) return {};
  if (waiters.size() == trial_candidates) {
    const std::int64_t rank = rank_of(waiters.back());
    std::ranges::move(rows_
                          .line_ends({{.name = state.name,
                                       .state = waiters.back().state,
                                       .rank_min = rank,
                                       .rank_max = rank,
                                       .is_back = true,
                                       .limit = trial_candidates}})
                          .at(0),
                      std::back_inserter(waiters));
    std::ranges::sort(waiters, goes_before);
  }
  if (is_rate_spent && waiters.front().first) {
    std::erase_if(waiters, [](const Permit& waiter) { return !waiter.first; });
  }
  if ((state.failures - numbers.breaker_failures) % 2 != 0) std::ranges::reverse(waiters);
  return {*std::ranges::min_element(waiters, {}, [](const Permit& waiter) {
    return std::tuple(waiter.turn - waiter.since, waiter.attempts, !waiter.first);
  })};
}

std::vector<Permit> Permits::first_waiters(const OpenSemaphore& semaphore, std::size_t count) {
  const SemaphoreName& name = semaphore.state.name;
  std::vector<PermitId> ids = semaphore.new_waiters;
  std::ranges::sort(ids);
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  const PermitState state = name.key ? PermitState::waiting_for_key : PermitState::waiting;
  std::vector<Permit> waiters;
  for (const PermitId& id : ids) {
    const auto found = unwritten_.find(id);
    if (found == unwritten_.end()) continue;
    const Permit& permit = found->second;
    const bool is_here = permit.owner == name.owner && (!name.key || permit.key == name.key);
    if (is_here && permit.state == state) waiters.push_back(permit);
  }
  const bool knows_all =
      std::cmp_equal(waiters.size() + semaphore.passed.size(), semaphore.state.counts.waiting);
  if (knows_all) {
    waiters.insert(waiters.end(), semaphore.passed.begin(), semaphore.passed.end());
  } else {
    std::ranges::move(rows_.waiters(name, count), std::back_inserter(waiters));
  }
  std::ranges::sort(waiters, goes_before);
  waiters.resize(std::min(waiters.size(), count));
  return waiters;
}

}  // namespace stepd::storage
