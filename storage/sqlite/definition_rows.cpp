#include "storage/sqlite/definition_rows.hpp"

#include <algorithm>

#include "storage/checksums.hpp"
#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

using engine::StoredDefinition;

// A source's position is no edit, and may be stored before the first one.
constexpr std::string_view select_revision =
    "SELECT coalesce(max(revision), 0) FROM definition WHERE kind <> 'position'";

/// The columns that `definition_in` reads, and the rest of the statement.
std::string select_definition(std::string_view content, std::string_view rest) {
  return std::string("SELECT name, version, applied, at, deleted_at, ")
      .append(content)
      .append(
          ", paused, tenant, writes, due, last_at, last_job, unbroken_since, missed, error, "
          "skipped, retimed, checksum FROM definition ")
      .append(rest);
}

constexpr std::string_view of_tenant = "WHERE tenant = ? AND kind = ? ORDER BY name, version";
constexpr std::string_view of_all_tenants =
    "WHERE kind = ? AND deleted_at IS NULL ORDER BY tenant, name, version";
constexpr std::string_view exact_version =
    "WHERE tenant = ? AND kind = ? AND name = ? AND version = ?";
constexpr std::string_view latest_version = R"sql(
WHERE tenant = ? AND kind = ? AND name = ? AND deleted_at IS NULL
ORDER BY version DESC LIMIT 1)sql";
constexpr std::string_view earliest_due = "WHERE due <= ? ORDER BY due LIMIT ?";

constexpr std::string_view write_progress = R"sql(
UPDATE definition
SET writes = ?, due = ?, last_at = ?, last_job = ?, unbroken_since = ?, missed = ?, error = ?,
  skipped = ?, retimed = ?
WHERE tenant = ? AND kind = ? AND name = ? AND version = ?)sql";

constexpr std::string_view select_troubles = R"sql(
SELECT tenant, name, missed, error <> '', skipped FROM definition INDEXED BY definition_missed
WHERE (missed > 0 OR skipped > 0 OR error <> '') AND deleted_at IS NULL ORDER BY tenant, name)sql";

constexpr std::string_view write_definition = R"sql(
INSERT INTO definition (tenant, kind, name, version, revision, applied, at, deleted_at, content,
  paused, checksum)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
ON CONFLICT DO UPDATE SET revision = excluded.revision, applied = excluded.applied,
  at = excluded.at, deleted_at = excluded.deleted_at, content = excluded.content,
  paused = excluded.paused, checksum = excluded.checksum)sql";

engine::ScheduleProgress progress_in(const Rows& found) {
  const auto last_job = found.maybe_integer(11);
  return {.writes = static_cast<std::uint64_t>(found.integer(8)),
          .due = time_of(found.maybe_integer(9)),
          .last_at = time_of(found.maybe_integer(10)),
          .last_job = last_job ? std::optional(JobId{*last_job}) : std::nullopt,
          .unbroken_since = time_of(found.maybe_integer(12)),
          .missed = static_cast<std::uint64_t>(found.integer(13)),
          .error = found.bytes(14),
          .skipped = static_cast<std::uint64_t>(found.integer(15)),
          .is_retimed = found.integer(16) != 0};
}

StoredDefinition definition_in(const Rows& found, const std::string& tenant,
                               engine::DefinitionKind kind) {
  StoredDefinition definition{
      .key = {tenant, kind, found.bytes(0), static_cast<std::uint32_t>(found.integer(1))},
      .content = text::JsonText(found.bytes(5)),
      .applied = found.integer(2) != 0,
      .at = time_of(found.integer(3)),
      .deleted_at = time_of(found.maybe_integer(4)),
      .paused = found.integer(6) != 0,
      .progress = progress_in(found)};
  verify(definition, found.maybe_integer(17));
  return definition;
}

}  // namespace

DefinitionRows::DefinitionRows(Database& database)
    : revision_(database, select_revision),
      troubles_(database, select_troubles),
      all_(database, select_definition("''", of_tenant)),
      of_kind_(database, select_definition("content", of_all_tenants)),
      exact_(database, select_definition("content", exact_version)),
      latest_(database, select_definition("content", latest_version)),
      write_(database, write_definition),
      due_(database, select_definition("content", earliest_due)),
      write_progress_(database, write_progress) {}

std::uint64_t DefinitionRows::revision() {
  Rows found = revision_.query();
  return found.next() ? static_cast<std::uint64_t>(found.integer(0)) : 0;
}

std::vector<StoredDefinition> DefinitionRows::all(const std::string& tenant,
                                                  engine::DefinitionKind kind) {
  std::vector<StoredDefinition> rows;
  for (Rows found = all_.query(tenant, kind_name(kind)); found.next();) {
    rows.push_back(definition_in(found, tenant, kind));
  }
  return rows;
}

std::vector<StoredDefinition> DefinitionRows::of_kind(engine::DefinitionKind kind) {
  std::vector<StoredDefinition> rows;
  for (Rows found = of_kind_.query(kind_name(kind)); found.next();) {
    rows.push_back(definition_in(found, found.bytes(7), kind));
  }
  return rows;
}

std::vector<engine::ScheduleTrouble> DefinitionRows::troubles() {
  std::vector<engine::ScheduleTrouble> rows;
  for (Rows found = troubles_.query(); found.next();) {
    rows.push_back(
        {.schedule = {found.bytes(0), engine::DefinitionKind::schedule, found.bytes(1), 1},
         .missed = static_cast<std::uint64_t>(found.integer(2)),
         .refused = found.integer(3) != 0,
         .skipped = static_cast<std::uint64_t>(found.integer(4))});
  }
  return rows;
}

std::optional<StoredDefinition> DefinitionRows::find(const engine::DefinitionKey& key) {
  const std::string_view kind = kind_name(key.kind);
  Rows found = key.version == 0
                   ? latest_.query(key.tenant, kind, key.name)
                   : exact_.query(key.tenant, kind, key.name, std::int64_t{key.version});
  if (!found.next()) return std::nullopt;
  return definition_in(found, key.tenant, key.kind);
}

void DefinitionRows::write(const StoredDefinition& definition, std::uint64_t revision) {
  const engine::DefinitionKey& key = definition.key;
  write_.run(key.tenant, kind_name(key.kind), key.name, std::int64_t{key.version},
             std::max<std::int64_t>(static_cast<std::int64_t>(revision), 1),
             std::int64_t{definition.applied}, sqlite::column(definition.at),
             sqlite::column(definition.deleted_at), definition.content.view(),
             std::int64_t{definition.paused}, checksum_of(definition));
  if (key.kind == engine::DefinitionKind::schedule) write(key, definition.progress);
}

std::vector<StoredDefinition> DefinitionRows::due(TimePoint until, std::size_t limit) {
  std::vector<StoredDefinition> rows;
  for (Rows found = due_.query(sqlite::column(until), row_limit(limit)); found.next();) {
    rows.push_back(definition_in(found, found.bytes(7), engine::DefinitionKind::schedule));
  }
  return rows;
}

void DefinitionRows::write(const engine::DefinitionKey& schedule,
                           const engine::ScheduleProgress& progress) {
  const auto last_job = progress.last_job ? std::optional(progress.last_job->value) : std::nullopt;
  write_progress_.run(
      static_cast<std::int64_t>(progress.writes), sqlite::column(progress.due),
      sqlite::column(progress.last_at), last_job, sqlite::column(progress.unbroken_since),
      static_cast<std::int64_t>(progress.missed), progress.error,
      static_cast<std::int64_t>(progress.skipped), std::int64_t{progress.is_retimed},
      schedule.tenant, kind_name(schedule.kind), schedule.name, std::int64_t{schedule.version});
}

}  // namespace stepd::storage::sqlite
