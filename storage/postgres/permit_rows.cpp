#include "storage/postgres/permit_rows.hpp"

#include <algorithm>
#include <utility>

#include "storage/permits.hpp"
#include "storage/postgres/columns.hpp"
#include "storage/postgres/postgres_reader.hpp"
#include "storage/semaphore_rules.hpp"

namespace stepd::storage::postgres {
namespace {

/// Of each semaphore that has not been asked for its waiters yet, at most so many are read ahead.
constexpr std::size_t waiters_ahead_max = 16;

constexpr std::string_view write_permit_sql = R"(
  INSERT INTO permit (job, slot, ticket, tenant, kind, name, has_key, key, state, since, turn,
    first, patient, cancelled, round, passed_at, attempts, place, caller)
  SELECT * FROM unnest($*)
  ON CONFLICT (job, slot) DO UPDATE SET ticket = excluded.ticket, tenant = excluded.tenant,
    kind = excluded.kind, name = excluded.name, has_key = excluded.has_key, key = excluded.key,
    state = excluded.state, since = excluded.since, turn = excluded.turn, first = excluded.first,
    patient = excluded.patient, cancelled = excluded.cancelled, round = excluded.round,
    passed_at = excluded.passed_at, attempts = excluded.attempts, place = excluded.place,
    caller = excluded.caller)";

constexpr std::string_view delete_permit_sql = R"(
  DELETE FROM permit USING unnest($*) AS gone (job, slot)
  WHERE permit.job = ANY(ARRAY[gone.job]) AND permit.slot = ANY(ARRAY[gone.slot]))";

// ON CONFLICT would read every version of the row; see `semaphore_by_name`.
constexpr std::string_view write_semaphore_sql = R"(
  WITH new AS (
    SELECT *, (SELECT ctid FROM semaphore WHERE tenant = given.tenant AND kind = given.kind
      AND name = given.name AND has_key = given.has_key
      AND short(key) BETWEEN short(given.key) AND short(given.key)
      ORDER BY short(key) DESC LIMIT 1) AS place
    FROM unnest($*) AS given (tenant, kind, name, has_key, key, waiting, waiting_first, granted,
      used, waiting_for_keys, contending, full_at, failures, failed_at, open, trial, due,
      failed_by, vacant)),
  updated AS (
    UPDATE semaphore SET waiting = new.waiting, waiting_first = new.waiting_first,
      granted = new.granted, used = new.used, waiting_for_keys = new.waiting_for_keys,
      contending = new.contending, full_at = new.full_at, failures = new.failures,
      failed_at = new.failed_at, open = new.open, trial = new.trial, due = new.due,
      failed_by = new.failed_by, vacant = new.vacant
    FROM new WHERE semaphore.ctid = new.place)
  INSERT INTO semaphore
  SELECT tenant, kind, name, has_key, key, waiting, waiting_first, granted, used, waiting_for_keys,
    contending, full_at, failures, failed_at, open, trial, due, failed_by, vacant
  FROM new WHERE place IS NULL)";

constexpr std::string_view delete_semaphore_sql = R"(
  DELETE FROM semaphore WHERE ctid = ANY(ARRAY(
    SELECT (SELECT ctid FROM semaphore WHERE tenant = gone.tenant AND kind = gone.kind
      AND name = gone.name AND has_key = gone.has_key AND short(key) = short(gone.key))
    FROM unnest($*) AS gone (tenant, kind, name, has_key, key))))";

constexpr std::string_view insert_policy_sql = R"(
  INSERT INTO semaphore_policy (tenant, kind, name, concurrency, spacing, burst, breaker_failures,
    breaker_pause, key_concurrency, key_spacing, key_burst, key_breaker_failures,
    key_breaker_pause, paused)
  SELECT * FROM unnest($*))";

constexpr std::string_view delete_policy_sql = R"(
  DELETE FROM semaphore_policy WHERE (tenant, kind, name) IN (SELECT * FROM unnest($*)))";

constexpr Lookup permit_by_slot{"job, slot", permit_columns,
                                "FROM permit WHERE job = wanted.job AND slot = wanted.slot",
                                Access::permits};

constexpr Lookup permits_by_job{"job", permit_columns, "FROM permit WHERE job = wanted.job",
                                Access::permits};

// A long transaction keeps every version of a row, and a backward scan finds the newest first. With
// `=` for the key, the planner would drop the ORDER BY.
constexpr Lookup semaphore_by_name{"tenant, kind, name, has_key, key", semaphore_columns, R"(
  FROM semaphore WHERE tenant = wanted.tenant AND kind = wanted.kind AND name = wanted.name
    AND has_key = wanted.has_key AND short(key) BETWEEN short(wanted.key) AND short(wanted.key)
  ORDER BY short(key) DESC LIMIT 1)",
                                   Access::permits};

constexpr Lookup policy_by_owner{"tenant, kind, name", policy_columns, R"(
  FROM semaphore_policy
  WHERE tenant = wanted.tenant AND kind = wanted.kind AND name = wanted.name)",
                                 Access::permits};

static_assert(static_cast<int>(engine::PermitState::waiting_for_key) == 0 &&
              static_cast<int>(engine::PermitState::waiting) == 1);
constexpr Lookup first_waiters{"tenant, kind, name, has_key, key, count", permit_columns, R"(
  FROM (
    (SELECT * FROM permit WHERE wanted.has_key AND tenant = wanted.tenant AND kind = wanted.kind
       AND name = wanted.name AND has_key AND short(key) = short(wanted.key) AND state = 0
     ORDER BY rank, round, passed_at, turn, ticket LIMIT wanted.count)
    UNION ALL
    (SELECT * FROM permit WHERE NOT wanted.has_key AND tenant = wanted.tenant
       AND kind = wanted.kind AND name = wanted.name AND state = 1
     ORDER BY rank, round, passed_at, turn, ticket LIMIT wanted.count)) AS permit)",
                               Access::permits};

static_assert(rank_of_later == 10'000'000'000'000, "the column `rank` repeats it");
constexpr Lookup ends_of_lines{
    "tenant, kind, name, has_key, key, state, rank_min, rank_max, is_back, count", permit_columns,
    R"(
  FROM (
    (SELECT * FROM permit WHERE wanted.has_key AND tenant = wanted.tenant AND kind = wanted.kind
       AND name = wanted.name AND has_key AND short(key) = short(wanted.key)
       AND state = wanted.state AND rank BETWEEN wanted.rank_min AND wanted.rank_max
     ORDER BY rank DESC, round DESC, passed_at DESC, turn DESC, ticket DESC LIMIT wanted.count)
    UNION ALL
    (SELECT * FROM permit WHERE NOT wanted.has_key AND wanted.is_back AND tenant = wanted.tenant
       AND kind = wanted.kind AND name = wanted.name AND state = 1
       AND rank BETWEEN wanted.rank_min AND wanted.rank_max
     ORDER BY rank DESC, round DESC, passed_at DESC, turn DESC, ticket DESC LIMIT wanted.count)
    UNION ALL
    (SELECT * FROM permit WHERE NOT wanted.has_key AND NOT wanted.is_back AND tenant = wanted.tenant
       AND kind = wanted.kind AND name = wanted.name AND state = 1
       AND rank BETWEEN wanted.rank_min AND wanted.rank_max
     ORDER BY rank, round, passed_at, turn, ticket LIMIT wanted.count)) AS permit)",
    Access::permits};

/// `next_admission` needs no query of its own if one of so many is not touched by the commit.
constexpr std::size_t soonest_read_ahead = 8;
constexpr Lookup soonest_semaphores{
    "count", semaphore_columns,
    "FROM semaphore WHERE due IS NOT NULL ORDER BY due LIMIT wanted.count", Access::permits};

constexpr std::string_view first_of_another_caller = R"(
  FROM (
    (SELECT * FROM permit WHERE $4 AND tenant = $1 AND kind = $2 AND name = $3 AND has_key
       AND short(key) = short($5) AND state = 0 AND caller NOT IN (0, $6)
     ORDER BY rank, round, passed_at, turn, ticket LIMIT 1)
    UNION ALL
    (SELECT * FROM permit WHERE NOT $4 AND tenant = $1 AND kind = $2 AND name = $3
       AND state = 1 AND caller NOT IN (0, $6)
     ORDER BY rank, round, passed_at, turn, ticket LIMIT 1)) AS permit)";

constexpr std::string_view end_rounds_sql = R"(
  UPDATE permit SET round = 0, passed_at = 0
  WHERE tenant = $1 AND kind = $2 AND name = $3 AND has_key AND round <> 0)";

constexpr std::string_view earliest_due_semaphores =
    "FROM semaphore WHERE due <= $1 ORDER BY due, tenant, kind, name, has_key, key LIMIT $2";

constexpr std::string_view delete_blank_semaphore_sql = R"(
  DELETE FROM semaphore WHERE tenant = $1 AND kind = $2 AND name = $3 AND NOT has_key
    AND (waiting, granted, used, waiting_for_keys) = (0, 0, 0, 0) AND due IS NULL)";

constexpr std::string_view make_owner_due_sql = R"(
  UPDATE semaphore SET due = $1 WHERE tenant = $2 AND kind = $3 AND name = $4 AND has_key <= $5)";

}  // namespace

/// A policy is replaced by a delete and an insert.
CachedPermits::CachedPermits(RowBuffer& buffer, JobRows& jobs)
    : buffer_(buffer),
      jobs_(jobs),
      write_permit_(buffer, write_permit_sql, Access::permits),
      delete_permit_(buffer, delete_permit_sql, Access::permits),
      write_semaphore_(buffer, write_semaphore_sql, Access::permits),
      delete_semaphore_(buffer, delete_semaphore_sql, Access::permits),
      delete_policy_(buffer, delete_policy_sql),
      insert_policy_(buffer, insert_policy_sql),
      permits_(buffer, permit_by_slot, read_by(read_permit),
               [this](const Place& place, const auto& permit) { write_permit(place, permit); }),
      slots_(buffer, permits_by_job,
             [this](JobId job, std::set<engine::PermitSlot>& slots, const Row& row) {
               const Permit permit = read_permit(row, 1);
               slots.insert(permit.slot);
               permits_.learn({job, permit.slot}, permit);
               want_semaphores(permit);
             }),
      semaphores_(buffer, semaphore_by_name, read_by(read_semaphore_unless_blank),
                  [this](const NameKey& name, const auto& row) { write_semaphore(name, row); }),
      policies_(buffer, policy_by_owner, read_by(read_policy),
                [this](const OwnerKey& owner, const auto& row) { write_policy(owner, row); }),
      waiters_(buffer, first_waiters,
               [this](const QueueKey&, std::vector<Permit>& waiters, const Row& row) {
                 want_semaphores(waiters.emplace_back(read_permit(row, 1)));
               }),
      soonest_(buffer, soonest_semaphores,
               [](std::size_t /*count*/, std::vector<Semaphore>& soonest, const Row& row) {
                 soonest.push_back(read_semaphore(row, 1));
               }) {}

CachedPermits::OwnerKey CachedPermits::key_of(const engine::SemaphoreOwner& owner) {
  return {owner.tenant, owner.kind, owner.name};
}

CachedPermits::NameKey CachedPermits::key_of(const SemaphoreName& name) {
  return std::tuple_cat(key_of(name.owner),
                        std::tuple(name.key.has_value(), name.key.value_or(std::string())));
}

void CachedPermits::want(JobId job, const engine::PermitChanges& changes) {
  slots_.want(job);
  for (const engine::PermitRequest& request : changes.requests) want_semaphores(request.permit);
  for (const engine::PermitUpdate& update : changes.updates) {
    if (update.owner.name.empty()) continue;
    want_semaphores({.owner = update.owner, .key = update.key});
    if (update.kind != engine::PermitUpdate::Kind::release) continue;
    want_waiters(key_of(SemaphoreName{update.owner, update.key}), 1);
  }
  soonest_.want(soonest_read_ahead);
}

void CachedPermits::want_semaphores(const Permit& permit) {
  want_policy(permit.owner);
  semaphores_.want(key_of(SemaphoreName{permit.owner}));
  if (permit.key) semaphores_.want(key_of(SemaphoreName{permit.owner, permit.key}));
}

std::optional<engine::SemaphorePolicy> CachedPermits::policy(const engine::SemaphoreOwner& owner) {
  return policies_.get(key_of(owner));
}

std::optional<Semaphore> CachedPermits::semaphore(const SemaphoreName& name) {
  return semaphores_.get(key_of(name));
}

std::vector<Semaphore> CachedPermits::key_semaphores(const engine::SemaphoreOwner& owner,
                                                     const std::optional<std::string>& after,
                                                     std::size_t limit) {
  return PostgresReader(buffer_.flush(Access::permits)).key_semaphores(owner, after, limit);
}

std::vector<Semaphore> CachedPermits::open_breakers(std::size_t limit) {
  return PostgresReader(buffer_.flush(Access::permits)).open_breakers(limit);
}

std::vector<engine::Permit> CachedPermits::holders(const SemaphoreName& name, std::size_t limit) {
  std::vector<Permit> holders = PostgresReader(buffer_.flush(Access::permits)).holders(name, limit);
  for (const Permit& holder : holders) want_semaphores(holder);
  return holders;
}

/// `Permits` goes through the semaphores of one level by name, so a miss also reads ahead at those
/// that follow.
std::vector<engine::Permit> CachedPermits::waiters(const SemaphoreName& name, std::size_t limit) {
  const NameKey key = key_of(name);
  const QueueKey queue = want_waiters(key, limit);
  if (waiters_.peek(queue) == nullptr) {
    const auto& known = semaphores_.known();
    for (auto later = known.upper_bound(key); later != known.end(); ++later) {
      const auto& [other, semaphore] = *later;
      const bool may_have_waiters = !name.key || (semaphore && semaphore->counts.waiting > 0);
      if (std::get<bool>(other) != name.key.has_value() || !may_have_waiters) continue;
      want_waiters(other, std::min(limit, waiters_ahead_max));
    }
  }
  std::vector<Permit> waiters = waiters_.get(queue);
  std::ranges::sort(waiters, goes_before);
  waiters.resize(std::min(waiters.size(), limit));
  return waiters;
}

CachedPermits::QueueKey CachedPermits::want_waiters(const NameKey& name, std::size_t count) {
  std::size_t& asked = waiters_asked_[name];
  const bool is_more = asked < count;
  if (is_more) asked = count;
  QueueKey queue = std::tuple_cat(name, std::tuple(asked));
  if (is_more) waiters_.forget(queue);
  waiters_.want(queue);
  return queue;
}

std::optional<TimePoint> CachedPermits::next_admission() {
  if (const std::vector<Semaphore>* soonest = soonest_.peek(soonest_read_ahead)) {
    // The cache has all semaphores that have changed since `soonest` was read.
    std::vector<TimePoint> times;
    for (const Semaphore& semaphore : *soonest) {
      const bool is_cached = semaphores_.peek(key_of(semaphore.name)) != nullptr;
      if (!is_cached && semaphore.due) times.push_back(*semaphore.due);
    }
    if (!times.empty() || soonest->size() < soonest_read_ahead) {
      for (const auto& [name, semaphore] : semaphores_.known()) {
        if (semaphore && semaphore->due) times.push_back(*semaphore->due);
      }
      return times.empty() ? std::nullopt : std::optional(std::ranges::min(times));
    }
  }
  return buffer_.query(Access::permits, "SELECT min(due) FROM semaphore")
      .front()
      .get<std::optional<TimePoint>>(0);
}

std::optional<engine::Permit> CachedPermits::permit(JobId job, engine::PermitSlot slot) {
  return slots_.get(job).contains(slot) ? permits_.get({job, slot}) : std::nullopt;
}

std::vector<engine::Permit> CachedPermits::permits_of(JobId job) {
  std::vector<Permit> permits;
  for (const engine::PermitSlot slot : slots_.get(job)) {
    if (const std::optional<Permit>& permit = permits_.get({job, slot})) permits.push_back(*permit);
  }
  return permits;
}

std::vector<std::vector<engine::Permit>> CachedPermits::line_ends(
    const std::vector<LineEnd>& ends) {
  std::vector<std::vector<Permit>> found(ends.size());
  if (ends.empty()) return found;
  ColumnArrays wanted;
  for (std::size_t at = 0; at < ends.size(); ++at) {
    const auto& [name, state, rank_min, rank_max, is_back, limit] = ends[at];
    wanted.add(at, name.owner.tenant, name.owner.kind, name.owner.name, name.key.has_value(),
               name.key.value_or(std::string()), state, rank_min, rank_max, is_back, limit);
  }
  const std::vector<Rows> answers =
      wanted.send(buffer_.flush(Access::permits), ends_of_lines.sql());
  buffer_.fetch();
  for (const Rows& rows : answers) {
    for (const Row& row : rows) found.at(row.get<std::size_t>(0)).push_back(read_permit(row, 1));
  }
  for (std::size_t at = 0; at < ends.size(); ++at) {
    std::ranges::sort(found[at], goes_before);
    if (ends[at].is_back) std::ranges::reverse(found[at]);
  }
  return found;
}

std::optional<engine::Permit> CachedPermits::waiter_of_another(const SemaphoreName& name,
                                                               std::int64_t caller) {
  const auto& [owner, key] = name;
  const std::vector<Permit> found =
      read_all(buffer_.query(Access::permits, select_sql(permit_columns, first_of_another_caller),
                             owner.tenant, owner.kind, owner.name, key.has_value(),
                             key.value_or(std::string()), caller),
               read_permit);
  return found.empty() ? std::nullopt : std::optional(found.front());
}

void CachedPermits::insert(const Permit& permit) {
  store(permit, permit);
  if (auto* slots = slots_.peek(permit.job)) slots->insert(permit.slot);
}

/// A job whose permit no longer waits is woken.
void CachedPermits::update(const Permit& before, const Permit& after) {
  store(before, after);
  if (!is_waiting(after.state)) jobs_.want(after.job);
}

void CachedPermits::remove(const Permit& permit) { store(permit, std::nullopt); }

void CachedPermits::store(const Permit& permit, std::optional<Permit> row) {
  const bool changes_line = is_waiting(permit.state) || (row && is_waiting(row->state));
  permits_.put({permit.job, permit.slot}, std::move(row));
  if (!changes_line || waiters_asked_.empty()) return;
  waiters_asked_.erase(key_of(SemaphoreName{permit.owner}));
  waiters_asked_.erase(key_of(SemaphoreName{permit.owner, permit.key}));
}

void CachedPermits::write(const Semaphore& semaphore) {
  semaphores_.put(key_of(semaphore.name), semaphore);
}

void CachedPermits::remove(const SemaphoreName& name) {
  semaphores_.put(key_of(name), std::nullopt);
}

std::vector<Semaphore> CachedPermits::due_semaphores(TimePoint now, std::size_t limit) {
  std::vector<Semaphore> due =
      read_all(buffer_.query(Access::permits,
                             select_sql(semaphore_columns, earliest_due_semaphores), now, limit),
               read_semaphore);
  for (const Semaphore& semaphore : due) {
    semaphores_.learn(key_of(semaphore.name), semaphore);
    want_semaphores({.owner = semaphore.name.owner});
  }
  return due;
}

void CachedPermits::write(const engine::PolicyEdit& edit) {
  const engine::SemaphoreOwner& owner = edit.owner;
  const bool changes_keys = policy(owner).value_or(engine::SemaphorePolicy{}).per_key !=
                            edit.policy.value_or(engine::SemaphorePolicy{}).per_key;
  policies_.put(key_of(owner), edit.policy);
  buffer_.flush().send(std::string(delete_blank_semaphore_sql), owner.tenant, owner.kind,
                       owner.name);
  buffer_.flush().send(std::string(make_owner_due_sql), edit.at, owner.tenant, owner.kind,
                       owner.name, changes_keys);
  semaphores_.refresh();
  soonest_.forget(soonest_read_ahead);
  if (!changes_keys || has_keys(edit.policy)) return;
  buffer_.flush().send(std::string(end_rounds_sql), owner.tenant, owner.kind, owner.name);
  permits_.refresh();
  waiters_asked_.clear();
}

void CachedPermits::hurry_semaphores(TimePoint now) {
  Connection& connection = buffer_.flush();
  connection.send(
      "UPDATE semaphore SET due = $1 "
      "WHERE due > $1 OR (due IS NULL AND (full_at > $1 OR failed_at > $1))",
      now);
  connection.send("UPDATE permit SET turn = turn - (since - $1), since = $1 WHERE since > $1", now);
  semaphores_.refresh();
  soonest_.forget(soonest_read_ahead);
  permits_.refresh();
  waiters_asked_.clear();
}

void CachedPermits::write_permit(const Place& place, const std::optional<Permit>& permit) {
  if (!permit) return delete_permit_.add(place);
  const engine::SemaphoreOwner& owner = permit->owner;
  write_permit_.add(place, permit->ticket, owner.tenant, owner.kind, owner.name,
                    permit->key.has_value(), permit->key.value_or(std::string()), permit->state,
                    permit->since, permit->turn, permit->first, permit->patient, permit->cancelled,
                    permit->round, permit->passed_at, permit->attempts, permit->place,
                    permit->caller);
}

/// An idle overall semaphore keeps a blank row until its policy changes. The search for a deleted
/// row would read all versions that a long transaction keeps.
void CachedPermits::write_semaphore(const NameKey& name,
                                    const std::optional<Semaphore>& semaphore) {
  if (!semaphore) {
    const auto& [tenant, kind, owner, has_key, key] = name;
    const auto* known = policies_.peek({tenant, kind, owner});
    if (has_key || known == nullptr || !known->has_value()) return delete_semaphore_.add(name);
  }
  const Semaphore row = semaphore.value_or(Semaphore{});
  const PermitCounts& counts = row.counts;
  write_semaphore_.add(name, counts.waiting, counts.waiting_first, counts.granted, counts.used,
                       counts.waiting_for_keys, counts.contending, row.full_at, row.failures,
                       row.failed_at, row.open, row.trial, row.due, row.failed_by, counts.vacant);
}

void CachedPermits::write_policy(const OwnerKey& owner,
                                 const std::optional<engine::SemaphorePolicy>& policy) {
  delete_policy_.add(owner);
  if (!policy) return;
  const auto& [overall, per_key, paused] = *policy;
  insert_policy_.add(owner, overall.concurrency, overall.interval, overall.burst,
                     overall.breaker_failures, overall.breaker_pause, per_key.concurrency,
                     per_key.interval, per_key.burst, per_key.breaker_failures,
                     per_key.breaker_pause, paused);
}

}  // namespace stepd::storage::postgres
