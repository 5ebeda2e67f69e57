#include "storage/sqlite/definition_rows.hpp"

#include "storage/sqlite/job_columns.hpp"

namespace stepd::storage::sqlite {
namespace {

using engine::StoredDefinition;

constexpr std::string_view select_revision = "SELECT coalesce(max(revision), 0) FROM definition";

constexpr std::string_view select_definitions = R"sql(
SELECT name, version, applied, at, deleted_at, '', paused FROM definition
WHERE tenant = ? AND kind = ? ORDER BY name, version)sql";

constexpr std::string_view select_of_kind = R"sql(
SELECT name, version, applied, at, deleted_at, content, paused, tenant FROM definition
WHERE kind = ? AND deleted_at IS NULL ORDER BY tenant, name, version)sql";

constexpr std::string_view select_exact_version = R"sql(
SELECT name, version, applied, at, deleted_at, content, paused FROM definition
WHERE tenant = ? AND kind = ? AND name = ? AND version = ?)sql";

constexpr std::string_view select_latest_version = R"sql(
SELECT name, version, applied, at, deleted_at, content, paused FROM definition
WHERE tenant = ? AND kind = ? AND name = ? AND deleted_at IS NULL
ORDER BY version DESC LIMIT 1)sql";

constexpr std::string_view write_definition = R"sql(
INSERT INTO definition (tenant, kind, name, version, revision, applied, at, deleted_at, content,
  paused)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
ON CONFLICT DO UPDATE SET revision = excluded.revision, applied = excluded.applied,
  at = excluded.at, deleted_at = excluded.deleted_at, content = excluded.content,
  paused = excluded.paused)sql";

StoredDefinition definition_in(const Rows& found, const std::string& tenant,
                               engine::DefinitionKind kind) {
  return {.key = {tenant, kind, found.bytes(0), static_cast<std::uint32_t>(found.integer(1))},
          .content = text::JsonText(found.bytes(5)),
          .applied = found.integer(2) != 0,
          .at = time_of(found.integer(3)),
          .deleted_at = time_of(found.maybe_integer(4)),
          .paused = found.integer(6) != 0};
}

}  // namespace

DefinitionRows::DefinitionRows(Database& database)
    : revision_(database, select_revision),
      all_(database, select_definitions),
      of_kind_(database, select_of_kind),
      exact_(database, select_exact_version),
      latest_(database, select_latest_version),
      write_(database, write_definition) {}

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
             static_cast<std::int64_t>(revision), std::int64_t{definition.applied},
             sqlite::column(definition.at), sqlite::column(definition.deleted_at),
             definition.content.view(), std::int64_t{definition.paused});
}

}  // namespace stepd::storage::sqlite
