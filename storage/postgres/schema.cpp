#include "storage/postgres/schema.hpp"

#include <ranges>
#include <set>
#include <sstream>
#include <string_view>
#include <vector>

#include "storage/postgres/access_schema.hpp"
#include "storage/postgres/log_row.hpp"
#include "storage/postgres/migrations/schema_4.hpp"
#include "storage/postgres/schema_1.hpp"
#include "storage/postgres/transaction.hpp"

namespace stepd::storage::postgres {
namespace {

// A restored dump has another cluster or table, and CREATE DATABASE ... TEMPLATE another database.
constexpr const char* current_mark = R"sql(concat_ws('/',
  (SELECT system_identifier FROM pg_control_system()),
  (SELECT oid FROM pg_database WHERE datname = current_database()), 'commit_log'::regclass::oid)
)sql";

constexpr const char* select_schema = R"sql(
SELECT quote_ident(current_schema()), quote_ident(current_user), current_setting('search_path'),
  has_schema_privilege(current_schema(), 'CREATE'),
  EXISTS (SELECT FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace
          WHERE proname = 'begin_write' AND nspname = current_schema()))sql";

// Those of extensions are nobody's data.
constexpr const char* select_tables = R"sql(
SELECT relname, has_table_privilege(c.oid, 'SELECT') AND has_table_privilege(c.oid, 'INSERT')
  AND has_table_privilege(c.oid, 'UPDATE') AND has_table_privilege(c.oid, 'DELETE'),
  quote_ident(pg_get_userbyid(relowner))
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE nspname = current_schema() AND relkind IN ('r', 'p', 'v', 'm', 'f') AND NOT EXISTS (
  SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
ORDER BY relname)sql";

// A schema with the role's name comes first in the default search path.
constexpr const char* select_hidden_store = R"sql(
SELECT relnamespace::regnamespace::text FROM pg_class
WHERE oid = to_regclass('commit_log') AND pg_get_userbyid(relowner) = current_user
  AND current_schema() = current_user AND to_regproc('begin_write') IS NOT NULL
  AND relnamespace::regnamespace::text <> quote_ident(current_schema()))sql";

struct SchemaFacts {
  std::optional<std::string> name{};
  std::string role{};
  std::string search_path{};
  bool may_create = false;
  bool has_store = false;
};

std::vector<std::string_view> schema_statements() {
  std::vector<std::string_view> all;
  const auto add = [&all](const auto& part) { all.insert(all.end(), part.begin(), part.end()); };
  add(schema_1_cluster);
  add(schema_1_jobs);
  add(schema_1_messages);
  add(schema_1_limits);
  add(schema_1_access);
  return all;
}

/// Returns the statements that lead from this version of the schema to the current one.
std::vector<std::string_view> migrations_after(std::int64_t from) {
  std::vector<std::string_view> all;
  for (const Migration& each : migrations()) {
    if (each.version > from) all.insert(all.end(), each.statements.begin(), each.statements.end());
  }
  return all;
}

std::vector<std::string_view> statements_with_migrations() {
  std::vector<std::string_view> statements = schema_statements();
  for (const std::string_view later : migrations_after(1)) statements.push_back(later);
  return statements;
}

std::vector<std::string_view> table_names() {
  constexpr std::string_view prefix = "CREATE TABLE ";
  std::vector<std::string_view> names;
  for (std::string_view statement : statements_with_migrations()) {
    if (!statement.starts_with(prefix)) continue;
    statement.remove_prefix(prefix.size());
    names.push_back(statement.substr(0, statement.find(' ')));
  }
  return names;
}

[[noreturn]] void refuse_schema(const Connection& connection, const std::string& fact) {
  throw StoreError(StoreError::Kind::broken,
                   "PostgreSQL at " + describe(connection.url()) + ": " + fact);
}

/// An application may share the role, and a schema with that role's name would hide its tables.
std::string own_schema_remedy(const SchemaFacts& schema) {
  return std::string(
             "Give stepd an empty database that its role owns, or let it connect as a role "
             "that nothing else uses, with its own schema: ") +
         (schema.role == "stepd" ? "" : "CREATE ROLE stepd LOGIN PASSWORD '...'; ") +
         "GRANT stepd TO CURRENT_USER; CREATE SCHEMA stepd AUTHORIZATION stepd; "
         "ALTER ROLE stepd SET search_path = stepd";
}

void require_empty(const Connection& connection, const SchemaFacts& schema, const Rows& tables) {
  const std::string name = schema.name.value_or("");
  if (!tables.empty()) {
    refuse_schema(connection,
                  "the schema " + name + " holds tables that are not stepd's, such as " +
                      tables.front().get<std::string>(0) + ". " + own_schema_remedy(schema));
  }
  if (schema.may_create) return;
  refuse_schema(connection, "the role " + schema.role + " may not create tables in the schema " +
                                name + ". " + own_schema_remedy(schema));
}

void require_no_hidden_store(Connection& connection, const SchemaFacts& schema) {
  const Rows hidden = connection.query(select_hidden_store);
  if (hidden.empty()) return;
  const auto other = hidden.front().get<std::string>(0);
  refuse_schema(connection,
                "the schema " + schema.role + " hides the store in the schema " + other +
                    ". Add options=-csearch_path%3D" + other +
                    " to the store's URL or, if only stepd uses the role, run: ALTER ROLE " +
                    schema.role + " SET search_path = " + other);
}

void require_rights(const Connection& connection, const SchemaFacts& schema, const Rows& tables) {
  const std::vector<std::string_view> ours = table_names();
  const auto denied = std::ranges::find_if(tables, [&ours](const Row& table) {
    return !table.get<bool>(1) && std::ranges::count(ours, table.get<std::string_view>(0)) != 0;
  });
  if (denied == tables.end()) return;
  refuse_schema(connection, "the role " + schema.role + " may not read and write the table " +
                                denied->get<std::string>(0) + ". Connect as its owner, " +
                                denied->get<std::string>(2) + ": all hosts use the same role");
}

/// The server's clock may be behind those that made the jobs' ids, which hold milliseconds above
/// their lowest 21 bits.
std::string update_restored_at() {
  return std::string("UPDATE store SET timeline = current_timeline(), restored_at = greatest(") +
         database_now + ", (SELECT (max(highest_id) >> 21) * 1000 FROM read_log(0, 0, 0, 0)))";
}

}  // namespace

std::optional<StoreRow> find_store(Connection& connection) {
  // In this order, so that a store which is created meanwhile does not look like foreign tables.
  const Rows tables = connection.send(select_tables);
  SchemaFacts schema;
  connection.query(select_schema)
      .front()
      .read(0, schema.name, schema.role, schema.search_path, schema.may_create, schema.has_store);
  if (!schema.name) {
    refuse_schema(connection, "the role " + schema.role +
                                  " may use no schema of its search path (" + schema.search_path +
                                  "). " + own_schema_remedy(schema));
  }
  if (!schema.has_store) {
    require_no_hidden_store(connection, schema);
    require_empty(connection, schema, tables);
    return std::nullopt;
  }
  require_rights(connection, schema, tables);
  const Rows version = connection.query("SELECT schema_version FROM store");
  if (version.size() != 1) {
    throw StoreError(StoreError::Kind::damaged,
                     "PostgreSQL at " + describe(connection.url()) +
                         ": the table store does not have exactly one row. Restore a whole dump");
  }
  StoreRow store{.version = version.front().get<std::uint32_t>(0)};
  if (store.version > schema_version()) {
    refuse_schema(connection,
                  "the store has schema version " + std::to_string(store.version) +
                      ", from a newer stepd; this one knows version " +
                      std::to_string(schema_version()) +
                      ". Install the newer stepd, or run its `stepd --downgrade` first");
  }
  connection
      .query(std::string("SELECT mark <> ") + current_mark +
             ", moved_from, was_joined, lineage FROM store")
      .front()
      .read(0, store.is_copy, store.moved_from, store.was_joined, store.lineage);
  return store;
}

std::vector<std::string> missing_indexes(Connection& connection) {
  constexpr std::string_view keyword = "INDEX ";
  std::set<std::string> names;
  for (const std::string_view statement : statements_with_migrations()) {
    const bool drops = statement.starts_with("DROP INDEX ");
    const bool creates =
        statement.starts_with("CREATE INDEX ") || statement.starts_with("CREATE UNIQUE INDEX ");
    if (!drops && !creates) continue;
    std::istringstream rest(
        std::string(statement.substr(statement.find(keyword) + keyword.size())));
    std::string name;
    if (creates && rest >> name) names.insert(name);
    while (drops && std::getline(rest >> std::ws, name, ',')) names.erase(name);
  }
  for (const Row& row : connection.query(
           "SELECT indexname::text FROM pg_indexes WHERE schemaname = current_schema()")) {
    names.erase(row.get<std::string>(0));
  }
  return {names.begin(), names.end()};
}

/// The first key is "step" in ASCII.
void lock_store(Connection& connection) {
  connection.send(R"sql(
SELECT pg_advisory_xact_lock(1937007984, oid::integer)
FROM pg_namespace WHERE nspname = current_schema())sql");
}

void create_schema(Connection& connection, engine::StoreName lineage,
                   const std::optional<std::string>& moved_from) {
  for (const std::string_view statement : schema_statements()) {
    connection.send(std::string(statement));
  }
  connection.send(std::string("INSERT INTO store VALUES ($1, $2, ") + current_mark + ", $3, false)",
                  std::uint32_t{1}, lineage, moved_from);
  migrate_schema(connection, 1);
}

void set_replica_identities(Connection& connection, std::uint32_t version) {
  if (version >= 4) return;
  for (const char* statement : replica_identities) connection.send(statement);
}

void migrate_schema(Connection& connection, std::uint32_t from) {
  set_replica_identities(connection, from);
  for (const std::string_view each : migrations_after(from)) connection.send(std::string(each));
  connection.send("UPDATE store SET schema_version = $1", schema_version());
}

void revert_schema(Connection& connection, std::uint32_t target) {
  for (const Migration& each : migrations() | std::views::reverse) {
    if (each.version <= target) break;
    for (const char* statement : each.reverse) connection.send(statement);
  }
  connection.send("UPDATE store SET schema_version = $1", target);
}

void write_first_log_row(Connection& connection, std::int64_t number, const Totals& totals) {
  insert_log_row(connection, {.place = {.number = number}, .ordinal = 1, .totals = totals});
  connection.send(std::string("UPDATE commit_log SET server = ") + server_start);
}

void drop_schema(Connection& connection) {
  connection.send("DROP FUNCTION begin_write, read_log");
  connection.send("DROP FUNCTION IF EXISTS begin_write_of_host, read_log_of_host");
  for (const std::string_view table : table_names()) {
    connection.send(std::string("DROP TABLE IF EXISTS ").append(table));
  }
  connection.send("DROP FUNCTION IF EXISTS short, current_timeline");
}

void renew_mark(Connection& connection) {
  connection.send(std::string("UPDATE store SET mark = ") + current_mark);
}

bool is_store_copied(Connection& connection) {
  const Rows differs =
      connection.query(std::string("SELECT mark <> ") + current_mark + " FROM store");
  return !differs.empty() && differs.front().get<bool>(0);
}

void note_restore(Connection& connection) { connection.send(update_restored_at()); }

Rows note_failover(Connection& connection) {
  return connection.send("WITH noted AS (" + update_restored_at() + R"sql(
  WHERE timeline <> current_timeline() RETURNING restored_at)
SELECT coalesce((TABLE noted), restored_at), EXISTS (TABLE noted) FROM store)sql");
}

}  // namespace stepd::storage::postgres
