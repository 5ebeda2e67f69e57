#include "storage/memory/memory_permits.hpp"

#include <algorithm>

#include "storage/memory/memory_store.hpp"
#include "storage/permits.hpp"
#include "storage/semaphore_rules.hpp"

namespace stepd::storage {

using engine::Permit;
using engine::PermitState;

namespace {

/// Those of the semaphore whose state lies between these two, in the order of grants.
std::vector<Permit> permits_at(const MemoryRecord& record, const SemaphoreName& name,
                               std::pair<PermitState, PermitState> states, std::size_t limit) {
  std::vector<Permit> found;
  for (const auto& [id, permit] : record.permits) {
    const bool is_its = permit.owner == name.owner && (!name.key || permit.key == name.key);
    if (is_its && permit.state >= states.first && permit.state <= states.second) {
      found.push_back(permit);
    }
  }
  std::ranges::sort(found, goes_before);
  found.resize(std::min(found.size(), limit));
  return found;
}

}  // namespace

std::vector<Permit> permits_in(const MemoryRecord& record, JobId job) {
  std::vector<Permit> found;
  for (auto at = record.permits.lower_bound({job, 0});
       at != record.permits.end() && at->first.first == job; ++at) {
    found.push_back(at->second);
  }
  return found;
}

std::optional<engine::SemaphorePolicy> MemoryPermits::policy(const engine::SemaphoreOwner& owner) {
  const auto found = record_.policies.find(owner);
  return found == record_.policies.end() ? std::nullopt : std::optional(found->second);
}

std::optional<Semaphore> MemoryPermits::semaphore(const SemaphoreName& name) {
  const auto found = record_.semaphores.find(name);
  return found == record_.semaphores.end() ? std::nullopt : std::optional(found->second);
}

std::vector<Semaphore> MemoryPermits::key_semaphores(const engine::SemaphoreOwner& owner,
                                                     const std::optional<std::string>& after,
                                                     std::size_t limit) {
  std::vector<Semaphore> found;
  for (auto at = record_.semaphores.upper_bound({owner, after});
       at != record_.semaphores.end() && at->first.owner == owner && found.size() < limit; ++at) {
    found.push_back(at->second);
  }
  return found;
}

std::vector<Semaphore> MemoryPermits::open_breakers(std::size_t limit) {
  std::vector<Semaphore> found;
  for (const auto& [name, semaphore] : record_.semaphores) {
    if (semaphore.open && found.size() < limit) found.push_back(semaphore);
  }
  return found;
}

std::vector<Permit> MemoryPermits::waiters(const SemaphoreName& name, std::size_t limit) {
  const PermitState state = name.key ? PermitState::waiting_for_key : PermitState::waiting;
  return permits_at(record_, name, {state, state}, limit);
}

std::vector<Permit> MemoryPermits::holders(const SemaphoreName& name, std::size_t limit) {
  const PermitState from = name.key ? PermitState::waiting : PermitState::granted;
  return permits_at(record_, name, {from, PermitState::used}, limit);
}

std::optional<TimePoint> MemoryPermits::next_admission() {
  const std::vector<Semaphore> first = due_semaphores(TimePoint::max(), 1);
  return first.empty() ? std::nullopt : first.front().due;
}

std::optional<Permit> MemoryPermits::permit(JobId job, engine::PermitSlot slot) {
  const auto found = record_.permits.find({job, slot});
  return found == record_.permits.end() ? std::nullopt : std::optional(found->second);
}

std::vector<Permit> MemoryPermits::permits_of(JobId job) { return permits_in(record_, job); }

std::vector<std::vector<Permit>> MemoryPermits::line_ends(const std::vector<LineEnd>& ends) {
  std::vector<std::vector<Permit>> found;
  for (const LineEnd& end : ends) {
    std::vector<Permit>& line = found.emplace_back(
        permits_at(record_, end.name, {end.state, end.state}, record_.permits.size()));
    std::erase_if(line, [&end](const Permit& permit) {
      return rank_of(permit) < end.rank_min || rank_of(permit) > end.rank_max;
    });
    if (end.is_back) std::ranges::reverse(line);
    line.resize(std::min(line.size(), end.limit));
  }
  return found;
}

std::optional<Permit> MemoryPermits::waiter_of_another(const SemaphoreName& name,
                                                       std::int64_t caller) {
  for (const Permit& waiter : waiters(name, record_.permits.size())) {
    if (waiter.caller != 0 && waiter.caller != caller) return waiter;
  }
  return std::nullopt;
}

void MemoryPermits::insert(const Permit& permit) {
  record_.permits.emplace(std::pair(permit.job, permit.slot), permit);
}

void MemoryPermits::update(const Permit& before, const Permit& after) {
  record_.permits.at({before.job, before.slot}) = after;
}

void MemoryPermits::remove(const Permit& permit) {
  record_.permits.erase({permit.job, permit.slot});
}

void MemoryPermits::write(const Semaphore& semaphore) {
  record_.semaphores.insert_or_assign(semaphore.name, semaphore);
}

void MemoryPermits::remove(const SemaphoreName& name) { record_.semaphores.erase(name); }

std::vector<Semaphore> MemoryPermits::due_semaphores(TimePoint now, std::size_t limit) {
  std::vector<Semaphore> found;
  for (const auto& [name, semaphore] : record_.semaphores) {
    if (semaphore.due && *semaphore.due <= now) found.push_back(semaphore);
  }
  std::ranges::stable_sort(found, {}, &Semaphore::due);
  found.resize(std::min(found.size(), limit));
  return found;
}

void MemoryPermits::write(const engine::PolicyEdit& edit) {
  const bool changes_keys = policy(edit.owner).value_or(engine::SemaphorePolicy{}).per_key !=
                            edit.policy.value_or(engine::SemaphorePolicy{}).per_key;
  record_.policies.erase(edit.owner);
  if (edit.policy) record_.policies.emplace(edit.owner, *edit.policy);
  for (auto& [name, semaphore] : record_.semaphores) {
    if (name.owner == edit.owner && (changes_keys || !name.key)) semaphore.due = edit.at;
  }
  if (!changes_keys || has_keys(edit.policy)) return;
  for (auto& [id, permit] : record_.permits) {
    if (permit.owner != edit.owner) continue;
    permit.round = 0;
    permit.passed_at = {};
  }
}

void MemoryPermits::hurry_semaphores(TimePoint now) {
  for (auto& [name, semaphore] : record_.semaphores) {
    if (is_ahead_of(semaphore, now)) semaphore.due = now;
  }
  for (auto& [id, permit] : record_.permits) {
    if (permit.since <= now) continue;
    permit.turn -= permit.since - now;
    permit.since = now;
  }
}

std::optional<engine::SemaphorePolicy> MemoryStore::policy(const engine::SemaphoreOwner& owner) {
  const std::scoped_lock lock{mutex_};
  return MemoryPermits(record_).policy(owner);
}

std::optional<Semaphore> MemoryStore::semaphore(const SemaphoreName& name) {
  const std::scoped_lock lock{mutex_};
  return MemoryPermits(record_).semaphore(name);
}

std::vector<Semaphore> MemoryStore::key_semaphores(const engine::SemaphoreOwner& owner,
                                                   const std::optional<std::string>& after,
                                                   std::size_t limit) {
  const std::scoped_lock lock{mutex_};
  return MemoryPermits(record_).key_semaphores(owner, after, limit);
}

std::vector<Semaphore> MemoryStore::open_breakers(std::size_t limit) {
  const std::scoped_lock lock{mutex_};
  return MemoryPermits(record_).open_breakers(limit);
}

std::vector<engine::Permit> MemoryStore::waiters(const SemaphoreName& name, std::size_t limit) {
  const std::scoped_lock lock{mutex_};
  return MemoryPermits(record_).waiters(name, limit);
}

std::vector<engine::Permit> MemoryStore::holders(const SemaphoreName& name, std::size_t limit) {
  const std::scoped_lock lock{mutex_};
  return MemoryPermits(record_).holders(name, limit);
}

std::optional<TimePoint> MemoryStore::next_admission() {
  const std::scoped_lock lock{mutex_};
  return MemoryPermits(record_).next_admission();
}

}  // namespace stepd::storage
