#include "storage/sqlite/permit_rows.hpp"

#include <string>

#include "storage/semaphore_rules.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

using engine::Permit;
using engine::PermitState;
using engine::SemaphoreOwner;

static_assert(static_cast<int>(engine::DefinitionKind::subscription) == 1 &&
              static_cast<int>(engine::DefinitionKind::queue) == 2 &&
              static_cast<int>(engine::DefinitionKind::schedule) == 4 &&
              static_cast<int>(PermitState::granted) == 2 &&
              static_cast<int>(PermitState::dropped) == 4);
static_assert(rank_of_later == 10'000'000'000'000, "the migration to version 18 repeats it");

constexpr std::string_view select_policy = R"sql(
SELECT per_key, paused, concurrency, interval, burst, breaker_failures, breaker_pause
FROM semaphore_policy WHERE tenant = ? AND kind = ? AND name = ?)sql";

std::string of_owner(const std::string& rest) {
  return "WHERE tenant = ? AND kind = ? AND name = ? " + rest;
}

std::string select_semaphores(const std::string& rest) {
  return "SELECT tenant, kind, name, key, waiting, waiting_first, granted, used, waiting_for_keys, "
         "contending, full_at, failures, failed_at, open, trial, due, failed_by, vacant "
         "FROM semaphore " +
         rest;
}

std::string select_permits(const std::string& rest) {
  return "SELECT tenant, kind, name, key, job, slot, ticket, stage, used, since, turn, later, "
         "patient, cancelled, round, passed_at, attempts, place, caller FROM permit " +
         rest;
}

std::string select_at_key(const std::string& rest) {
  return select_permits("INDEXED BY permit_key " +
                        of_owner("AND key = ? AND " + rest + " LIMIT ?"));
}

std::string select_overall(const std::string& rest) {
  return select_permits("INDEXED BY permit_overall " +
                        of_owner("AND stage > 0 AND " + rest + " LIMIT ?"));
}

std::string within_ranks(bool from_back) {
  return std::string("stage = ? AND rank BETWEEN ? AND ? ORDER BY ") +
         (from_back ? "rank DESC, round DESC, passed_at DESC, turn DESC, ticket DESC"
                    : "rank, round, passed_at, turn, ticket");
}

constexpr const char* of_another_caller =
    "stage = ? AND caller NOT IN (0, ?) ORDER BY rank, round, passed_at, turn, ticket";

std::int64_t kind_column(const SemaphoreOwner& owner) {
  return static_cast<std::int64_t>(owner.kind);
}

std::string key_column(const std::optional<std::string>& key) { return key ? '=' + *key : ""; }

std::int64_t stage_column(PermitState state) {
  return static_cast<std::int64_t>(state == PermitState::used ? PermitState::granted : state);
}

SemaphoreOwner owner_in(const Rows& found) {
  return {found.bytes(0), static_cast<engine::DefinitionKind>(found.integer(1)), found.bytes(2)};
}

std::vector<Semaphore> semaphores_in(Rows found) {
  std::vector<Semaphore> semaphores;
  while (found.next()) {
    Semaphore& semaphore = semaphores.emplace_back();
    semaphore = {.name = {owner_in(found)},
                 .counts = {found.integer(4), found.integer(5), found.integer(6), found.integer(7),
                            found.integer(8), found.integer(9), found.integer(17)},
                 .full_at = time_of(found.integer(10)),
                 .failures = static_cast<std::uint32_t>(found.integer(11)),
                 .failed_at = time_of(found.integer(12)),
                 .open = found.integer(13) != 0,
                 .trial = found.integer(14),
                 .due = time_of(found.maybe_integer(15)),
                 .failed_by = found.integer(16)};
    if (!found.view(3).empty()) semaphore.name.key = found.view(3).substr(1);
  }
  return semaphores;
}

std::vector<Permit> permits_found(Rows found) {
  std::vector<Permit> permits;
  while (found.next()) {
    const bool has_key = found.maybe_integer(3).has_value();
    const auto stage = static_cast<PermitState>(found.integer(7));
    permits.push_back({.job = {found.integer(4)},
                       .slot = static_cast<engine::PermitSlot>(found.integer(5)),
                       .ticket = found.integer(6),
                       .owner = owner_in(found),
                       .key = has_key ? std::optional(found.bytes(3)) : std::nullopt,
                       .state = found.integer(8) != 0 ? PermitState::used : stage,
                       .since = time_of(found.integer(9)),
                       .turn = time_of(found.integer(10)),
                       .first = found.integer(11) == 0,
                       .patient = found.integer(12) != 0,
                       .cancelled = found.integer(13) != 0,
                       .round = found.integer(14),
                       .passed_at = time_of(found.integer(15)),
                       .attempts = static_cast<std::uint32_t>(found.integer(16)),
                       .place = {found.integer(17)},
                       .caller = found.integer(18)});
  }
  return permits;
}

template <class Row>
std::optional<Row> only_row(std::vector<Row> rows) {
  return rows.empty() ? std::nullopt : std::optional(std::move(rows.front()));
}

}  // namespace

SqlitePermits::SqlitePermits(Database& database)
    : policy_(database, select_policy),
      semaphore_(database, select_semaphores(of_owner("AND key = ?"))),
      key_semaphores_(database, select_semaphores(of_owner("AND key > ? ORDER BY key LIMIT ?"))),
      open_breakers_(
          database,
          select_semaphores(
              "INDEXED BY semaphore_open WHERE open = 1 ORDER BY tenant, kind, name, key LIMIT ?")),
      key_waiters_(database,
                   select_at_key("stage = 0 ORDER BY rank, round, passed_at, turn, ticket")),
      waiters_(database, select_overall("stage = 1 ORDER BY rank, round, passed_at, turn, ticket")),
      key_back_(database, select_at_key(within_ranks(true))),
      front_(database, select_overall(within_ranks(false))),
      back_(database, select_overall(within_ranks(true))),
      other_at_key_(database, select_at_key(of_another_caller)),
      other_(database, select_overall(of_another_caller)),
      key_holders_(database, select_at_key("stage IN (1, 2)")),
      holders_(database, select_overall("stage = 2")),
      next_admission_(database, "SELECT min(due) FROM semaphore WHERE due IS NOT NULL"),
      any_permit_(database, "SELECT 1 FROM permit LIMIT 1"),
      permit_(database, select_permits("WHERE job = ? AND slot = ?")),
      permits_of_(database, select_permits("WHERE job = ? ORDER BY slot")),
      insert_permit_(
          database,
          "INSERT INTO permit VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"),
      mark_permit_(database,
                   "UPDATE permit SET used = ?, cancelled = ? WHERE job = ? AND slot = ?"),
      move_permit_(database,
                   "UPDATE permit SET stage = ?, turn = ?, round = ?, passed_at = ?, rank = ? "
                   "WHERE job = ? AND slot = ?"),
      delete_permit_(database, "DELETE FROM permit WHERE job = ? AND slot = ?"),
      write_semaphore_(
          database,
          "REPLACE INTO semaphore VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"),
      delete_semaphore_(database, "DELETE FROM semaphore " + of_owner("AND key = ?")),
      due_semaphores_(
          database,
          select_semaphores("INDEXED BY semaphore_due WHERE due <= ? ORDER BY due LIMIT ?")),
      delete_policy_(database, "DELETE FROM semaphore_policy " + of_owner("")),
      insert_policy_(database,
                     "INSERT INTO semaphore_policy VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"),
      make_owner_due_(database, "UPDATE semaphore SET due = ? " + of_owner("AND key <= ?")),
      end_rounds_(database, "UPDATE permit SET round = 0, passed_at = 0 " +
                                of_owner("AND key IS NOT NULL AND round <> 0")),
      hurry_(database,
             "UPDATE semaphore SET due = ?1 "
             "WHERE due > ?1 OR (due IS NULL AND (full_at > ?1 OR failed_at > ?1))"),
      hurry_permits_(database,
                     "UPDATE permit SET turn = turn - (since - ?1), since = ?1 WHERE since > ?1") {}

bool SqlitePermits::has_any_permit() { return any_permit_.query().next(); }

std::optional<engine::SemaphorePolicy> SqlitePermits::policy(const SemaphoreOwner& owner) {
  std::optional<engine::SemaphorePolicy> policy;
  for (Rows found = policy_.query(owner.tenant, kind_column(owner), owner.name); found.next();) {
    if (!policy) policy.emplace();
    policy->paused = found.integer(1) != 0;
    engine::SemaphoreLevel& level = found.integer(0) != 0 ? policy->per_key : policy->overall;
    level = {.concurrency = static_cast<std::uint32_t>(found.integer(2)),
             .interval = engine::Duration(found.integer(3)),
             .burst = static_cast<std::uint32_t>(found.integer(4)),
             .breaker_failures = static_cast<std::uint32_t>(found.integer(5)),
             .breaker_pause = engine::Duration(found.integer(6))};
  }
  return policy;
}

std::optional<Semaphore> SqlitePermits::semaphore(const SemaphoreName& name) {
  const auto& [owner, key] = name;
  return only_row(semaphores_in(
      semaphore_.query(owner.tenant, kind_column(owner), owner.name, key_column(key))));
}

std::vector<Semaphore> SqlitePermits::key_semaphores(const SemaphoreOwner& owner,
                                                     const std::optional<std::string>& after,
                                                     std::size_t limit) {
  return semaphores_in(key_semaphores_.query(owner.tenant, kind_column(owner), owner.name,
                                             key_column(after), row_limit(limit)));
}

std::vector<Semaphore> SqlitePermits::open_breakers(std::size_t limit) {
  return semaphores_in(open_breakers_.query(row_limit(limit)));
}

std::vector<Permit> SqlitePermits::waiters(const SemaphoreName& name, std::size_t limit) {
  return select(name.key ? key_waiters_ : waiters_, name, limit);
}

std::vector<Permit> SqlitePermits::holders(const SemaphoreName& name, std::size_t limit) {
  return select(name.key ? key_holders_ : holders_, name, limit);
}

std::vector<Permit> SqlitePermits::select(Statement& query, const SemaphoreName& name,
                                          std::size_t limit) {
  const SemaphoreOwner& owner = name.owner;
  const std::int64_t kind = kind_column(owner);
  if (!name.key)
    return permits_found(query.query(owner.tenant, kind, owner.name, row_limit(limit)));
  return permits_found(query.query(owner.tenant, kind, owner.name, *name.key, row_limit(limit)));
}

std::optional<TimePoint> SqlitePermits::next_admission() {
  Rows found = next_admission_.query();
  return found.next() ? time_of(found.maybe_integer(0)) : std::nullopt;
}

std::optional<Permit> SqlitePermits::permit(JobId job, engine::PermitSlot slot) {
  return only_row(permits_found(permit_.query(job.value, std::int64_t{slot})));
}

std::vector<Permit> SqlitePermits::permits_of(JobId job) {
  return permits_found(permits_of_.query(job.value));
}

std::vector<std::vector<Permit>> SqlitePermits::line_ends(const std::vector<LineEnd>& ends) {
  std::vector<std::vector<Permit>> found;
  found.reserve(ends.size());
  for (const LineEnd& end : ends) {
    const SemaphoreOwner& owner = end.name.owner;
    const auto read = [&](Statement& query, const auto&... key) {
      return permits_found(query.query(owner.tenant, kind_column(owner), owner.name, key...,
                                       stage_column(end.state), end.rank_min, end.rank_max,
                                       row_limit(end.limit)));
    };
    found.push_back(end.name.key ? read(key_back_, *end.name.key)
                                 : read(end.is_back ? back_ : front_));
  }
  return found;
}

std::optional<Permit> SqlitePermits::waiter_of_another(const SemaphoreName& name,
                                                       std::int64_t caller) {
  const SemaphoreOwner& owner = name.owner;
  const auto read = [&](Statement& query, PermitState state, const auto&... key) {
    return only_row(permits_found(query.query(owner.tenant, kind_column(owner), owner.name, key...,
                                              stage_column(state), caller, row_limit(1))));
  };
  return name.key ? read(other_at_key_, PermitState::waiting_for_key, *name.key)
                  : read(other_, PermitState::waiting);
}

void SqlitePermits::insert(const Permit& permit) {
  const auto key = permit.key ? std::optional<std::string_view>(*permit.key) : std::nullopt;
  insert_permit_.run(permit.job.value, std::int64_t{permit.slot}, permit.ticket,
                     permit.owner.tenant, kind_column(permit.owner), permit.owner.name, key,
                     stage_column(permit.state), std::int64_t{permit.state == PermitState::used},
                     column(permit.since), column(permit.turn), std::int64_t{!permit.first},
                     std::int64_t{permit.patient}, std::int64_t{permit.cancelled}, permit.round,
                     column(permit.passed_at), std::int64_t{permit.attempts}, rank_of(permit),
                     permit.place.value, permit.caller);
}

void SqlitePermits::update(const Permit& before, const Permit& after) {
  const std::int64_t slot = after.slot;
  if (after.state == PermitState::used) {
    mark_permit_.run(std::int64_t{1}, std::int64_t{after.cancelled}, after.job.value, slot);
  }
  if (stage_column(before.state) != stage_column(after.state) || before.turn != after.turn ||
      before.round != after.round || before.passed_at != after.passed_at) {
    move_permit_.run(stage_column(after.state), column(after.turn), after.round,
                     column(after.passed_at), rank_of(after), after.job.value, slot);
  }
}

void SqlitePermits::remove(const Permit& permit) {
  delete_permit_.run(permit.job.value, std::int64_t{permit.slot});
}

void SqlitePermits::write(const Semaphore& semaphore) {
  const SemaphoreOwner& owner = semaphore.name.owner;
  const PermitCounts& counts = semaphore.counts;
  write_semaphore_.run(owner.tenant, kind_column(owner), owner.name, key_column(semaphore.name.key),
                       counts.waiting, counts.waiting_first, counts.granted, counts.used,
                       counts.waiting_for_keys, counts.contending, column(semaphore.full_at),
                       std::int64_t{semaphore.failures}, column(semaphore.failed_at),
                       std::int64_t{semaphore.open}, semaphore.trial, column(semaphore.due),
                       semaphore.failed_by, counts.vacant);
}

void SqlitePermits::remove(const SemaphoreName& name) {
  const auto& [owner, key] = name;
  delete_semaphore_.run(owner.tenant, kind_column(owner), owner.name, key_column(key));
}

std::vector<Semaphore> SqlitePermits::due_semaphores(TimePoint now, std::size_t limit) {
  return semaphores_in(due_semaphores_.query(column(now), row_limit(limit)));
}

void SqlitePermits::write(const engine::PolicyEdit& edit) {
  const SemaphoreOwner& owner = edit.owner;
  const std::int64_t kind = kind_column(owner);
  const bool changes_keys = policy(owner).value_or(engine::SemaphorePolicy{}).per_key !=
                            edit.policy.value_or(engine::SemaphorePolicy{}).per_key;
  const std::string_view last_key = changes_keys ? ">" : "";  // every key column begins with '='
  delete_policy_.run(owner.tenant, kind, owner.name);
  make_owner_due_.run(column(edit.at), owner.tenant, kind, owner.name, last_key);
  if (changes_keys && !has_keys(edit.policy)) end_rounds_.run(owner.tenant, kind, owner.name);
  if (!edit.policy) return;
  for (const bool per_key : {false, true}) {
    const engine::SemaphoreLevel& level = per_key ? edit.policy->per_key : edit.policy->overall;
    insert_policy_.run(owner.tenant, kind, owner.name, std::int64_t{per_key},
                       std::int64_t{edit.policy->paused}, std::int64_t{level.concurrency},
                       level.interval.count(), std::int64_t{level.burst},
                       std::int64_t{level.breaker_failures}, level.breaker_pause.count());
  }
}

void SqlitePermits::hurry_semaphores(TimePoint now) {
  hurry_.run(column(now));
  hurry_permits_.run(column(now));
}

}  // namespace stepd::storage::sqlite
