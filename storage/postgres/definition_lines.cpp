#include <algorithm>

#include "storage/postgres/columns.hpp"
#include "storage/postgres/postgres_reader.hpp"

/// Lists of definitions, and of the semaphores and permits of queues, limits and schedules.
namespace stepd::storage {
namespace postgres {
namespace {

using engine::PermitState;
using engine::StoredDefinition;

std::vector<StoredDefinition> definitions_by_key(const Rows& rows) {
  std::vector<StoredDefinition> found = read_all(rows, read_definition);
  std::ranges::sort(found, {}, &StoredDefinition::key);
  return found;
}

/// The semaphore's permits from state `first` to `last`, each state in the order of grants.
std::vector<engine::Permit> permits_in_states(ReadSource& source, const SemaphoreName& name,
                                              std::pair<PermitState, PermitState> states,
                                              std::size_t limit) {
  constexpr std::string_view overall = R"(
    FROM permit WHERE tenant = $1 AND kind = $2 AND name = $3 AND state > 0
      AND state BETWEEN $5 AND $6
    ORDER BY state, rank, round, passed_at, turn, ticket LIMIT $7)";
  constexpr std::string_view of_key = R"(
    FROM permit WHERE tenant = $1 AND kind = $2 AND name = $3 AND has_key
      AND short(key) = short($4) AND state BETWEEN $5 AND $6
    ORDER BY state, rank, round, passed_at, turn, ticket LIMIT $7)";
  const engine::SemaphoreOwner& owner = name.owner;
  return read_all(
      source.query(select_sql(permit_columns, name.key ? of_key : overall), owner.tenant,
                   owner.kind, owner.name, name.key, states.first, states.second, clamped(limit)),
      read_permit);
}

}  // namespace
}  // namespace postgres

using postgres::clamped;
using postgres::select_sql;

std::uint64_t PostgresReader::definitions_revision() {
  const postgres::Rows last =
      source_.query("SELECT definitions_revision FROM commit_log ORDER BY number DESC LIMIT 1");
  return last.empty() ? 0 : last.front().get<std::uint64_t>(0);
}

std::vector<engine::StoredDefinition> PostgresReader::definitions(const std::string& tenant,
                                                                  engine::DefinitionKind kind) {
  constexpr std::string_view all = postgres::definition_columns;
  constexpr std::string_view but_content = all.substr(0, all.rfind(',') + 1);
  return postgres::definitions_by_key(source_.query(
      select_sql(but_content, "NULL::bytea FROM definition WHERE kind = $1 AND tenant = $2"), kind,
      tenant));
}

std::vector<engine::StoredDefinition> PostgresReader::definitions_of_kind(
    engine::DefinitionKind kind) {
  constexpr std::string_view live = "FROM definition WHERE kind = $1 AND deleted_at IS NULL";
  return postgres::definitions_by_key(
      source_.query(select_sql(postgres::definition_columns, live), kind));
}

std::vector<engine::StoredDefinition> PostgresReader::due_schedules(TimePoint until,
                                                                    std::size_t limit) {
  constexpr std::string_view due = "FROM definition WHERE due <= $1 ORDER BY due LIMIT $2";
  return read_all(
      source_.query(select_sql(postgres::definition_columns, due), until, clamped(limit)),
      postgres::read_definition);
}

std::vector<engine::ScheduleTrouble> PostgresReader::schedule_troubles() {
  std::vector<engine::ScheduleTrouble> troubles;
  for (const postgres::Row& row : source_.query(R"(
    SELECT tenant, kind, name, version, missed, error <> '', skipped FROM definition
    WHERE (missed > 0 OR skipped > 0 OR error <> '') AND deleted_at IS NULL)")) {
    auto& [key, missed, refused, skipped] = troubles.emplace_back();
    row.read(0, key.tenant, key.kind, key.name, key.version, missed, refused, skipped);
  }
  std::ranges::sort(troubles, {}, &engine::ScheduleTrouble::schedule);
  return troubles;
}

std::optional<engine::StoredDefinition> PostgresReader::definition(
    const engine::DefinitionKey& key) {
  constexpr std::string_view named = R"(
    FROM definition WHERE kind = $1 AND tenant = $2 AND short(name) = short($3)
      AND CASE WHEN $4 = 0 THEN deleted_at IS NULL ELSE version = $4 END
    ORDER BY version DESC LIMIT 1)";
  return read_first(source_.look_up(select_sql(postgres::definition_columns, named), key.kind,
                                    key.tenant, key.name, key.version),
                    postgres::read_definition);
}

std::optional<engine::SemaphorePolicy> PostgresReader::policy(const engine::SemaphoreOwner& owner) {
  constexpr std::string_view named =
      "FROM semaphore_policy WHERE tenant = $1 AND kind = $2 AND name = $3";
  return read_first(source_.query(select_sql(postgres::policy_columns, named), owner.tenant,
                                  owner.kind, owner.name),
                    postgres::read_policy);
}

std::optional<Semaphore> PostgresReader::semaphore(const SemaphoreName& name) {
  constexpr std::string_view named = R"(
    FROM semaphore WHERE tenant = $1 AND kind = $2 AND name = $3 AND has_key = $4
      AND short(key) = short($5))";
  const engine::SemaphoreOwner& owner = name.owner;
  const postgres::Rows found =
      source_.query(select_sql(postgres::semaphore_columns, named), owner.tenant, owner.kind,
                    owner.name, name.key.has_value(), name.key.value_or(""));
  return found.empty() ? std::nullopt : postgres::read_semaphore_unless_blank(found.front());
}

std::vector<Semaphore> PostgresReader::key_semaphores(const engine::SemaphoreOwner& owner,
                                                      const std::optional<std::string>& after,
                                                      std::size_t limit) {
  constexpr std::string_view of_keys = R"(
    FROM semaphore WHERE tenant = $1 AND kind = $2 AND name = $3 AND has_key
      AND ($4 IS NULL OR short(key) > short($4))
    ORDER BY short(key) LIMIT $5)";
  return read_all(source_.query(select_sql(postgres::semaphore_columns, of_keys), owner.tenant,
                                owner.kind, owner.name, after, clamped(limit)),
                  postgres::read_semaphore);
}

std::vector<Semaphore> PostgresReader::open_breakers(std::size_t limit) {
  constexpr std::string_view open =
      "FROM semaphore WHERE open ORDER BY tenant, kind, name, has_key, short(key) LIMIT $1";
  return read_all(source_.query(select_sql(postgres::semaphore_columns, open), clamped(limit)),
                  postgres::read_semaphore);
}

std::vector<engine::Permit> PostgresReader::waiters(const SemaphoreName& name, std::size_t limit) {
  using enum engine::PermitState;
  const engine::PermitState state = name.key ? waiting_for_key : waiting;
  return postgres::permits_in_states(source_, name, {state, state}, limit);
}

std::vector<engine::Permit> PostgresReader::holders(const SemaphoreName& name, std::size_t limit) {
  using enum engine::PermitState;
  return postgres::permits_in_states(source_, name, {name.key ? waiting : granted, used}, limit);
}

std::optional<TimePoint> PostgresReader::next_admission() {
  return source_.query("SELECT min(due) FROM semaphore").front().get<std::optional<TimePoint>>(0);
}

}  // namespace stepd::storage
