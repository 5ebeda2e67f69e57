#include "storage/permits.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <limits>
#include <tuple>

#include "model/assertion.hpp"
#include "model/record.hpp"
#include "storage/semaphore_rules.hpp"

namespace stepd::storage {

using engine::assert_that;
using engine::Overlap;
using engine::Permit;
using engine::PermitState;
using engine::PermitUpdate;
using engine::SemaphoreLevel;

namespace {

PermitState first_state(const Permit& permit) {
  return permit.key ? PermitState::waiting_for_key : PermitState::waiting;
}

PermitState waiting_state_at(const SemaphoreName& name) {
  return name.key ? PermitState::waiting_for_key : PermitState::waiting;
}

Permit in_state(Permit permit, PermitState state) {
  permit.state = state;
  return permit;
}

bool is_schedule(const engine::SemaphoreOwner& owner) {
  return owner.kind == engine::DefinitionKind::schedule;
}

bool ignores_overlap(const Permit& permit) { return permit.first || permit.patient; }

engine::JobId place_in_queue(const Permit& permit) {
  return permit.place == engine::JobId{} ? permit.job : permit.place;
}

/// A waiter may have the trial's ticket, because tickets can repeat after a restart with a clock
/// that was set back.
void end_trial(Semaphore& semaphore, const Permit& permit) {
  const bool has_passed = permit.state > waiting_state_at(semaphore.name);
  if (has_passed && semaphore.trial == permit.ticket) semaphore.trial = 0;
}

void assert_may_use(const PermitCounts& counts, const SemaphoreLevel& level, const Permit& permit) {
  assert_that(permit.state == PermitState::granted && counts.granted > 0, permit.job,
              "a permit is used only after its semaphore has granted it");
  assert_that(level.concurrency == 0 || counts.running() < level.concurrency, permit.job,
              "no more permits are in use than the concurrency allows");
}

}  // namespace

engine::SemaphorePolicy policy_in_force(PermitReader& reader, const engine::SemaphoreOwner& owner) {
  engine::SemaphorePolicy policy = reader.policy(owner).value_or(engine::SemaphorePolicy{});
  if (is_schedule(owner)) policy.overall.concurrency = 1;
  if (owner.kind == engine::DefinitionKind::subscription) policy.per_key.concurrency = 1;
  return policy;
}

template <class Visit>
void Permits::for_semaphores(const Permit& permit, const Visit& visit) {
  const engine::SemaphorePolicy& numbers = policy(permit.owner);
  if (permit.key) visit(open({permit.owner, permit.key}).state, numbers.per_key);
  visit(open({permit.owner}).state, numbers.overall);
}

bool Permits::allows(engine::JobId job, const engine::PermitChanges& changes) {
  advance(changes.now);
  if (has_new_requests_) grant_early(job, changes);
  std::map<const Semaphore*, std::int64_t> uses;
  for (const PermitUpdate& wish : changes.updates) {
    if (wish.kind != PermitUpdate::Kind::use) continue;
    const auto permit = find({job, wish.slot});
    if (!permit || permit->ticket != wish.ticket || permit->state != PermitState::granted) {
      return false;
    }
    bool is_allowed =
        !policy(permit->owner).paused || (is_schedule(permit->owner) && permit->first);
    for_semaphores(*permit, [&](Semaphore& semaphore, const SemaphoreLevel& numbers) {
      adapt(semaphore, numbers, changes.now);
      const std::int64_t others = uses[&semaphore]++;
      is_allowed = is_allowed && allows_use(semaphore, numbers, *permit, others, changes.now);
    });
    if (is_allowed) continue;
    send_back(*permit, permit->key ? -1 : 0);
    return false;
  }
  return true;
}

void Permits::grant_early(engine::JobId job, const engine::PermitChanges& changes) {
  const auto uses_request = [&](const PermitUpdate& wish) {
    if (wish.kind != PermitUpdate::Kind::use || wish.slot != engine::queue_slot) return false;
    const auto permit = find({job, wish.slot});
    return permit && is_waiting(permit->state);
  };
  if (std::ranges::none_of(changes.updates, uses_request)) return;
  grant_and_write();
  semaphores_.clear();
  has_new_requests_ = false;
}

void Permits::send_back(const Permit& permit, std::int64_t round) {
  for_semaphores(
      permit, [&](Semaphore& semaphore, const SemaphoreLevel&) { end_trial(semaphore, permit); });
  Permit waiter = in_state(permit, first_state(permit));
  waiter.round = round;
  waiter.passed_at = {};
  change(permit, waiter);
  if (permit.key) open({permit.owner, permit.key}).new_ranks.push_back(rank_of(waiter));
}

void Permits::apply(engine::JobId job, const engine::PermitChanges& changes,
                    engine::EventNumber message) {
  advance(changes.now);
  for (const PermitUpdate& wish : changes.updates) {
    const auto permit = find({job, wish.slot});
    if (permit && permit->ticket == wish.ticket) update(*permit, wish, changes.now);
  }
  for (engine::PermitRequest asked : changes.requests) {
    if (asked.permit.slot == engine::order_slot) {
      asked.permit.round =
          asked.is_late ? last_round(asked.permit) : static_cast<std::int64_t>(message.value);
    }
    request(std::move(asked));
  }
  if (changes.skipped) ++skipped_[*changes.skipped];
}

void Permits::update(const Permit& permit, const PermitUpdate& update, engine::TimePoint now) {
  if (update.kind == PermitUpdate::Kind::reorder) {
    Permit moved = permit;
    moved.turn = engine::turn_of(permit.since, update.priority);
    change(permit, moved);
    if (is_waiting(permit.state)) send_back(moved, 0);  // its round was one of the former rank
    return;
  }
  const bool is_use = update.kind == PermitUpdate::Kind::use;
  for_semaphores(permit, [&](Semaphore& semaphore, const SemaphoreLevel& numbers) {
    if (update.is_forced) recount_holders(semaphore);
    if (is_use) assert_may_use(semaphore.counts, numbers, permit);
    if (is_use && !permit.first) charge_rate(semaphore, numbers, now);
    if (is_use || permit.state != PermitState::used || permit.slot == engine::vacancy_slot) return;
    assert_that(semaphore.counts.used > 0, permit.job,
                "a semaphore counts each permit that is in use");
    if (update.health == engine::CallHealth::failing) {
      const bool is_alone = semaphore.failures == 0 || semaphore.failed_by == permit.caller;
      semaphore.failed_by = is_alone ? permit.caller : 0;
    }
    note_call_end(semaphore, numbers, update, now);
    const bool is_refunded = update.health == engine::CallHealth::not_made && !permit.first;
    if (is_refunded) semaphore.full_at -= numbers.interval;
  });
  if (!is_use) return remove(permit);
  if (!permit.cancelled) news_.erase({permit.job, permit.slot});
  change(permit, in_state(permit, PermitState::used));
}

void Permits::recount_holders(Semaphore& semaphore) {
  write_new_permits();
  const std::vector<Permit> holders =
      rows_.holders(semaphore.name, std::numeric_limits<std::int32_t>::max());
  PermitCounts& counts = semaphore.counts;
  counts.vacant = std::ranges::count(holders, engine::vacancy_slot, &Permit::slot);
  counts.granted = std::ranges::count(holders, PermitState::granted, &Permit::state);
  counts.used = std::ssize(holders) - counts.granted - counts.vacant;
}

void Permits::remove(const Permit& permit) {
  count(permit, -1);
  for_semaphores(
      permit, [&](Semaphore& semaphore, const SemaphoreLevel&) { end_trial(semaphore, permit); });
  news_.erase({permit.job, permit.slot});
  if (unwritten_.erase({permit.job, permit.slot}) == 0) rows_.remove(permit);
}

void Permits::request(engine::PermitRequest asked) {
  const PermitId id{asked.permit.job, asked.permit.slot};
  if (const auto replaced = find(id)) remove(*replaced);
  if (id.second == engine::vacancy_slot) {
    count(asked.permit, 1);
    unwritten_.emplace(id, std::move(asked.permit));
    return;
  }
  if (id.second == engine::return_slot) {
    std::vector returning{std::move(asked.permit)};
    assign_rounds(returning);
    asked.permit = std::move(returning.front());
  }
  // Earlier releases kept a number's digits in its key, and such a key may still be busy.
  for (const std::string& spelling : asked.spellings) {
    if (open({asked.permit.owner, spelling}).state.counts == PermitCounts{}) continue;
    asked.permit.key = spelling;
    break;
  }
  const bool is_debounced = asked.overlap == Overlap::debounce && !ignores_overlap(asked.permit);
  const Permit permit =
      is_debounced
          ? debounce(asked)
          : in_state(asked.permit, drops(asked) ? PermitState::dropped : first_state(asked.permit));
  unwritten_.emplace(id, permit);
  news_.emplace(id, permit);
  count(permit, 1);
  if (permit.state == PermitState::dropped) note_dropped(permit);
  if (!is_waiting(permit.state)) return;
  has_new_requests_ = true;
  const bool is_at_key = permit.state == PermitState::waiting_for_key;
  OpenSemaphore& semaphore = is_at_key ? open({permit.owner, permit.key}) : open({permit.owner});
  semaphore.new_waiters.push_back(id);
  if (is_at_key) semaphore.new_ranks.push_back(rank_of(permit));
}

/// The new request inherits `since`, which therefore tells when the series of jobs began.
Permit Permits::debounce(const engine::PermitRequest& asked) {
  Permit permit = in_state(asked.permit, first_state(asked.permit));
  const SemaphoreName name{permit.owner, permit.key};
  if (count_newer(asked) > 0) return in_state(permit, PermitState::dropped);
  const std::vector<Permit> waiters = replaceable(name);
  const engine::Duration by_priority = permit.turn - permit.since;
  permit.since = now_;
  for (const Permit& waiter : waiters) {
    permit.since = std::min(permit.since, waiter.since);
    const Permit dropped = in_state(waiter, PermitState::dropped);
    change(waiter, dropped);
    news_.insert_or_assign({waiter.job, waiter.slot}, dropped);
    std::erase(open(name).new_waiters, PermitId{waiter.job, waiter.slot});
  }
  permit.turn = permit.since + by_priority;

  const engine::Duration quiet = quiet_period(level(name));
  engine::TimePoint start = now_ + quiet;
  if (asked.debounce_max) start = std::min(start, permit.since + *asked.debounce_max);
  open(name).state.failed_at = start - quiet;
  // Past the maximum it also keeps the place in the round, or a busy key would never have a turn.
  const auto passed = std::ranges::find(waiters, PermitState::waiting, &Permit::state);
  if (start <= now_ && passed != waiters.end() && rank_of(*passed) == rank_of(permit)) {
    permit.state = PermitState::waiting;
    permit.round = passed->round;
    permit.passed_at = passed->passed_at;
  }
  return permit;
}

/// A granted permit is not replaced, or a fast stream of jobs could keep every one from starting.
std::vector<Permit> Permits::replaceable(const SemaphoreName& name) {
  const OpenSemaphore& semaphore = open(name);
  const PermitCounts& counts = semaphore.state.counts;
  const auto at_most = [](std::int64_t count) {
    return static_cast<std::size_t>(std::min(count, grants_max));
  };
  std::vector<Permit> waiters;
  if (name.key && counts.granted > 0 && open({name.owner}).state.counts.waiting > 0) {
    write_new_permits();
    waiters =
        rows_.line_ends({{.name = name, .is_back = true, .limit = at_most(counts.granted)}}).at(0);
  }
  if (counts.waiting > 0) {
    std::ranges::move(first_waiters(semaphore, at_most(counts.waiting)),
                      std::back_inserter(waiters));
  }
  std::erase_if(waiters, ignores_overlap);
  return waiters;
}

/// Applies the overlap policy (Q6).
bool Permits::drops(const engine::PermitRequest& asked) {
  if (asked.overlap == Overlap::queue_all || ignores_overlap(asked.permit)) return false;
  const SemaphoreName name{asked.permit.owner, asked.permit.key};
  const std::int64_t places = level(name).concurrency;
  const PermitCounts& counts = open(name).state.counts;
  const std::int64_t beyond = counts.contending + 1 - places;
  if (places == 0 || beyond <= 0) return false;
  if (asked.overlap == Overlap::cancel) {
    if (count_newer(asked) >= places) return true;
    cancel_older(asked.permit, beyond);
  }
  // The firing before it may be late only because it waits behind a backfill (K4).
  if (is_schedule(name.owner) && has_backlog(name)) return false;
  return asked.overlap == Overlap::skip || (asked.overlap == Overlap::queue_one && beyond > 1);
}

std::int64_t Permits::count_newer(const engine::PermitRequest& asked) {
  const SemaphoreName name{asked.permit.owner, asked.permit.key};
  if (!asked.is_late || is_schedule(name.owner) || open(name).state.counts.contending == 0)
    return 0;
  write_new_permits();
  const auto is_newer = [&asked](const Permit& other) {
    return !ignores_overlap(other) && !other.cancelled &&
           place_in_queue(other) > place_in_queue(asked.permit);
  };
  return std::ranges::count_if(rows_.holders(name, grants_max), is_newer) +
         std::ranges::count_if(rows_.waiters(name, grants_max), is_newer);
}

bool Permits::has_backlog(const SemaphoreName& schedule) {
  const PermitCounts& counts = open(schedule).state.counts;
  const std::int64_t exempt = counts.waiting + counts.granted + counts.used - counts.contending;
  if (exempt == 0) return false;
  write_new_permits();
  return exempt > std::ranges::count_if(rows_.holders(schedule, grants_max), [](const Permit& one) {
           return one.state == PermitState::used && (one.patient || one.cancelled);
         });
}

void Permits::note_dropped(const Permit& permit) {
  if (is_schedule(permit.owner)) ++skipped_[permit.owner];
}

void Permits::cancel_older(const Permit& newer, std::int64_t count) {
  write_new_permits();
  const SemaphoreName name{newer.owner, newer.key};
  std::vector<Permit> older = rows_.holders(name, grants_max);
  // The last job of a backlog has now held up one firing for a whole period, so it is replaced too.
  if (is_schedule(name.owner) && !older.empty() && older.front().patient && !older.front().first &&
      !older.front().cancelled && !has_backlog(name)) {
    Permit replaced = older.front();
    replaced.cancelled = true;
    change(older.front(), replaced);
    news_.insert_or_assign({replaced.job, replaced.slot}, replaced);
  }
  for (Permit& waiter : rows_.waiters(name, grants_max)) older.push_back(std::move(waiter));
  // In a queue, the order of commits has decided that the request stays, whatever the clocks say.
  const bool goes_by_time = is_schedule(name.owner);
  const auto age = [goes_by_time](const Permit& permit) {
    return std::tuple(goes_by_time ? permit.since : engine::TimePoint{}, place_in_queue(permit),
                      permit.job);
  };
  std::erase_if(older, [&](const Permit& permit) {
    return ignores_overlap(permit) || permit.cancelled ||
           (goes_by_time && age(permit) > age(newer));
  });
  std::ranges::sort(older, {}, age);
  older.resize(std::min(older.size(), static_cast<std::size_t>(count)));
  for (const Permit& before : older) {
    Permit after = before;
    after.cancelled = before.state == PermitState::used;
    if (!after.cancelled) {
      after.state = PermitState::dropped;
      note_dropped(after);
    }
    change(before, after);
    news_.insert_or_assign({after.job, after.slot}, after);
  }
}

void Permits::remind(engine::JobId job, const engine::PermitChanges& changes) {
  std::vector<Permit> permits = rows_.permits_of(job);
  for (Permit& permit : permits) {
    const bool is_kept = engine::is_of_call(permit.slot)
                             ? permit.state == PermitState::granted &&
                                   find({job, permit.slot + engine::next_limit_slot})
                             : changes.awaits_quota && permit.slot >= engine::schedule_slot;
    const bool is_unheeded = (permit.state == PermitState::granted && !is_kept) ||
                             permit.state == PermitState::dropped ||
                             (permit.cancelled && !changes.knows_cancellation);
    if (!is_unheeded) continue;
    const PermitId id{job, permit.slot};
    news_.insert_or_assign(id, std::move(permit));
  }
}

void Permits::record(const engine::PolicyEdit& edit) {
  advance(edit.at);
  if (is_schedule(edit.owner) && edit.policy) {
    // The pause of a schedule holds only a backlog, and `write` ends the hold with it (K4).
    const PermitCounts& counts = open({edit.owner}).state.counts;
    if (counts.waiting + counts.granted == 0) return;
  }
  rows_.write(edit);
  policies_.erase(edit.owner);
  for (auto& [name, semaphore] : semaphores_) {
    // Its row may have changed, and must be written again.
    if (name.owner == edit.owner && semaphore.stored) semaphore.stored->due = engine::TimePoint();
  }
  takes_due_ = true;
}

void Permits::record(const engine::AdmissionsDue& due) {
  advance(due.now);
  takes_due_ = true;
  for (const engine::BreakerName& breaker : due.breakers) {
    const SemaphoreName name{{{}, engine::DefinitionKind::limit, breaker.limit}, breaker.key};
    Semaphore& state = open(name).state;
    if (!state.open || state.trial != 0) continue;
    state.failed_at = std::min(state.failed_at, now_ - level(name).breaker_pause);
  }
  if (!due.clock_set_back) return;
  now_ = due.now;
  write_new_permits();
  rows_.hurry_semaphores(now_);
  for (auto& [name, semaphore] : semaphores_) {
    if (semaphore.stored && is_ahead_of(*semaphore.stored, now_)) semaphore.stored->due = now_;
  }
}

Permits::Result Permits::finish() {
  if (!is_asked_) return {};
  if (takes_due_) {
    for (const Semaphore& due : rows_.due_semaphores(now_, grants_max)) {
      semaphores_.try_emplace(due.name, OpenSemaphore{due, due});
    }
  }
  grant_and_write();
  Result result{.admit_at = rows_.next_admission(), .now = now_};
  result.skipped = std::move(skipped_);
  result.news.reserve(news_.size());
  for (auto& [id, permit] : news_) result.news.push_back(std::move(permit));
  return result;
}

void Permits::grant_and_write() {
  // Keys first, so that the overall semaphore chooses among all that have passed theirs.
  displace_passed();
  pass_keys();
  grant_overall();
  for (auto& [name, semaphore] : semaphores_) write(semaphore);
  write_new_permits();
}

void Permits::write(OpenSemaphore& semaphore) {
  Semaphore& state = semaphore.state;
  const engine::SemaphoreOwner& owner = state.name.owner;
  if (is_schedule(owner) && policy(owner).paused &&
      state.counts.waiting + state.counts.granted == 0) {
    rows_.write(engine::PolicyEdit{.owner = owner, .at = now_});
    policies_.erase(owner);
    if (semaphore.stored) semaphore.stored->due = engine::TimePoint();  // Its row has changed.
  }
  const SemaphoreLevel& numbers = level(state.name);
  state.due = is_paused(state.name) ? std::nullopt : next_grant(state, numbers);
  if (state.due) state.due = std::max(*state.due, now_);
  if (state.counts == PermitCounts{}) {
    const engine::TimePoint over = forgettable_at(state, numbers);
    if (over <= now_) {
      if (semaphore.stored) rows_.remove(state.name);
      return;
    }
    state.due = std::chrono::ceil<std::chrono::minutes>(over);  // many go in one commit
  }
  if (semaphore.stored != state) rows_.write(state);
}

void Permits::write_new_permits() {
  for (const auto& [id, permit] : unwritten_) rows_.insert(permit);
  unwritten_.clear();
}

std::optional<Permit> Permits::find(const PermitId& id) {
  const auto found = unwritten_.find(id);
  if (found != unwritten_.end()) return found->second;
  return rows_.permit(id.first, id.second);
}

void Permits::change(const Permit& before, const Permit& after) {
  count(before, -1);
  count(after, 1);
  const PermitId id{after.job, after.slot};
  if (const auto told = news_.find(id); told != news_.end()) told->second = after;
  const auto found = unwritten_.find(id);
  if (found == unwritten_.end()) return rows_.update(before, after);
  found->second = after;
}

/// The only place where counts change.
void Permits::count(const Permit& permit, std::int64_t sign) {
  if (permit.state == PermitState::dropped) return;
  for_semaphores(permit, [&](Semaphore& semaphore, const SemaphoreLevel&) {
    if (semaphore.open &&
        (permit.caller != semaphore.failed_by || permit.state == PermitState::used)) {
      doubted_breakers_.insert(semaphore.name);
    }
    PermitCounts& counts = semaphore.counts;
    if (!permit.patient && !permit.cancelled) counts.contending += sign;
    if (permit.slot == engine::vacancy_slot) {
      counts.vacant += sign;
    } else if (permit.state == waiting_state_at(semaphore.name)) {
      counts.waiting += sign;
      if (permit.first) counts.waiting_first += sign;
    } else if (permit.state == PermitState::waiting_for_key) {
      counts.waiting_for_keys += sign;
    } else {
      (permit.state == PermitState::used ? counts.used : counts.granted) += sign;
    }
  });
}

Permits::OpenSemaphore& Permits::open(const SemaphoreName& name) {
  const auto found = semaphores_.find(name);
  if (found != semaphores_.end()) return found->second;
  std::optional<Semaphore> stored = rows_.semaphore(name);
  Semaphore state = stored.value_or(Semaphore{.name = name});
  return semaphores_.emplace(name, OpenSemaphore{std::move(state), std::move(stored)})
      .first->second;
}

const engine::SemaphorePolicy& Permits::policy(const engine::SemaphoreOwner& owner) {
  const auto found = policies_.find(owner);
  if (found != policies_.end()) return found->second;
  return policies_.emplace(owner, policy_in_force(rows_, owner)).first->second;
}

const SemaphoreLevel& Permits::level(const SemaphoreName& name) {
  return name.key ? policy(name.owner).per_key : policy(name.owner).overall;
}

bool Permits::is_paused(const SemaphoreName& name) {
  if (name.key || !policy(name.owner).paused) return false;
  // The undo of a job passes a held backlog, which may be what did the harm.
  return !is_schedule(name.owner) || open(name).state.counts.waiting_first == 0;
}

void Permits::advance(engine::TimePoint now) {
  is_asked_ = true;
  now_ = std::max(now_, now);
}

}  // namespace stepd::storage
