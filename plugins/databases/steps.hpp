#pragma once

#include <atomic>
#include <boost/describe.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <stepd/plugin.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "plugins/databases/backend.hpp"
#include "plugins/databases/pool.hpp"
#include "plugins/rows/options.hpp"
#include "plugins/rows/row_writer.hpp"

/// The step types of all database plugins: what a database is asked is the same for each.
namespace databases {

/// What the calls of a plugin share.
struct Databases {
  /// For an SQL database.
  explicit Databases(const Driver& driver, const Patience& patience = {},
                     const PoolLimits& limits = {});
  Databases(const Driver& driver, std::unique_ptr<Backend> own)
      : pool{driver}, backend{std::move(own)} {}

  Settings settings;  // not changed once the plugin has been configured
  Pool pool;
  std::unique_ptr<Backend> backend;
  std::atomic<int> listening = 0;  // calls that wait for a notice of their database
};
/// Owned by the plugin's description and by the object of each call.
using SharedDatabases = std::shared_ptr<Databases>;

struct Asked {
  std::string database;
};
BOOST_DESCRIBE_STRUCT(Asked, (), (database))

struct Decision {
  bool committed = false;
  std::optional<stepd::JsonText> output;  // what the application has written into its row
};
BOOST_DESCRIBE_STRUCT(Decision, (), (committed, output))

/// Whether the transaction was committed that was to write a row under the step's key. If not, it
/// never will be: the question takes the row's place. Anything but an answer is a retry.
class Committed : public stepd::Step<Asked, Decision> {
 public:
  explicit Committed(SharedDatabases databases) : databases_{std::move(databases)} {}
  Decision execute(stepd::Context& context, const Asked& asked);

 private:
  SharedDatabases databases_;
};

struct Inspected {
  std::string server;  // empty, as is the next: it has not answered
  std::string table;   // This is a Standing's name, or "not_needed".
  std::string sql;     // what makes the table, and that of the outbox where there is to be one
  std::optional<std::string> problem;
};
BOOST_DESCRIBE_STRUCT(Inspected, (), (server, table, sql, problem))

/// For the operator: whether the others will work, and what is missing. Leaves nothing in the
/// database.
class Inspect : public stepd::Step<Asked, Inspected> {
 public:
  explicit Inspect(SharedDatabases databases) : databases_{std::move(databases)} {}
  Inspected execute(stepd::Context& context, const Asked& asked);

 private:
  SharedDatabases databases_;
};

struct Tidying {
  std::string database;
  std::int64_t before_unix_ms = 0;
};
BOOST_DESCRIBE_STRUCT(Tidying, (), (database, before_unix_ms))

struct Tidied {
  std::int64_t removed = 0;
};
BOOST_DESCRIBE_STRUCT(Tidied, (), (removed))

/// Removes rows that were written before; stepd knows which are needed.
class Tidy : public stepd::Step<Tidying, Tidied> {
 public:
  explicit Tidy(SharedDatabases databases) : databases_{std::move(databases)} {}
  Tidied execute(stepd::Context& context, const Tidying& tidying);

 private:
  SharedDatabases databases_;
};

struct StatementFields : rows::Options {
  std::optional<std::string> sql{};
  std::vector<stepd::JsonText> params{};  // as text, so that numbers keep all their digits
  std::optional<std::string> file{};
  std::optional<std::string> table{};
  /// Each key is a column of the table, and its value names the file's column.
  std::optional<std::map<std::string, std::string>> columns{};
};
BOOST_DESCRIBE_STRUCT(StatementFields, (rows::Options), (sql, params, file, table, columns))

/// It has either `sql`, or a `table` that gets the rows of `file`. The schema refuses one without
/// either when the job is submitted, and `check_form` checks the rest.
struct SqlStatement : StatementFields {};

}  // namespace databases

/// Only a converted type can add keywords to its schema.
template <>
struct stepd::Conversion<databases::SqlStatement> {
  static databases::StatementFields to_json(const databases::StatementFields& own) { return own; }
  static databases::SqlStatement from_json(databases::StatementFields given) {
    return {std::move(given)};
  }
};
template <>
inline constexpr std::string_view stepd::json_schema<databases::SqlStatement> = R"({"anyOf": [
    {"type": "object", "required": ["sql"], "properties": {"sql": {"type": "string"}}},
    {"type": "object", "required": ["table"], "properties": {"table": {"type": "string"}}}]})";

namespace databases {

struct SqlWork {
  std::string database;
  std::vector<SqlStatement> statements;
  std::optional<std::vector<SqlStatement>> undo;  // nothing: it stays done
};
BOOST_DESCRIBE_STRUCT(SqlWork, (), (database, statements, undo))

struct SqlResult {
  std::int64_t changed = 0;
  std::vector<boost::json::object> rows;
};
BOOST_DESCRIBE_STRUCT(SqlResult, (), (changed, rows))

struct SqlResults {
  std::vector<SqlResult> results;  // one for each statement
};
BOOST_DESCRIBE_STRUCT(SqlResults, (), (results))

inline constexpr std::chrono::minutes sql_step_timeout{5};

/// Runs statements in one transaction, with the row that makes them happen once.
class RunSql : public stepd::SagaStep<SqlWork, SqlResults> {
 public:
  /// `list` is the name that error messages give to the argument `statements`.
  explicit RunSql(SharedDatabases databases, std::string list = "statements")
      : databases_{std::move(databases)}, list_{std::move(list)} {}
  SqlResults execute(stepd::Context& context, const SqlWork& work);
  void compensate(stepd::Context& context, const SqlWork& work,
                  const std::optional<SqlResults>& results);

 private:
  SharedDatabases databases_;
  std::string list_;
};

struct SqlQuery {
  std::string database;
  std::string sql;
  std::vector<stepd::JsonText> params;
  std::optional<std::string> file{};        // It takes the rows, in place of the output.
  std::optional<rows::RowFormat> format{};  // The default depends on the file's name.
  std::optional<bool> byte_order_mark{};
};
BOOST_DESCRIBE_STRUCT(SqlQuery, (), (database, sql, params, file, format, byte_order_mark))

struct SqlRows {
  std::vector<boost::json::object> rows;
};
BOOST_DESCRIBE_STRUCT(SqlRows, (), (rows))

struct SqlFile {
  rows::WrittenFile file;
};
BOOST_DESCRIBE_STRUCT(SqlFile, (), (file))

using QueryOutput = std::variant<SqlRows, SqlFile>;

/// Runs one statement in a read-only transaction. It needs no table of stepd's.
class RunQuery : public stepd::Step<SqlQuery, QueryOutput> {
 public:
  explicit RunQuery(SharedDatabases databases) : databases_{std::move(databases)} {}
  QueryOutput execute(stepd::Context& context, const SqlQuery& query);

 private:
  SharedDatabases databases_;
};

/// All step types except the one that runs a job's statements.
void describe_shared_steps(stepd::Plugin& plugin, const SharedDatabases& databases);
/// All step types of an SQL database.
void describe(stepd::Plugin& plugin, const SharedDatabases& databases);

}  // namespace databases
