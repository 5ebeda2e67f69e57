#include "plugins/databases/sql_backend.hpp"

#include <algorithm>
#include <stepd/outbox.hpp>
#include <stepd/outcome.hpp>

#include "base/encoding/base64.hpp"
#include "plugins/databases/keywords.hpp"

namespace databases {
namespace {

using boost::json::value;

constexpr std::int64_t table_version = 1;

[[nodiscard]] std::string placeholder(const Driver& driver, int number) {
  return driver.dialect == stepd::SqlDialect::postgres ? "$" + std::to_string(number) : "?";
}

/// The bytes that a row's texts have.
[[nodiscard]] std::string size_in(const Driver& driver) {
  const bool is_sqlite = driver.dialect == stepd::SqlDialect::sqlite;
  std::string sum = "0";
  for (const std::string_view column : outbox_texts) {
    const std::string name{column};
    sum += " + COALESCE(" +
           (is_sqlite ? "length(CAST(" + name + " AS BLOB))" : "octet_length(" + name + ")") +
           ", 0)";
  }
  return sum;
}

[[nodiscard]] OutboxRow row_in(const boost::json::object& row) {
  OutboxRow read = outbox_row_in(row);
  read.name.number = row.at("number").to_number<std::int64_t>();
  read.label = std::to_string(read.name.number);
  const auto is_plain = [](char c) { return c > ' ' && c <= '~'; };
  const std::string id = text_in(row, "id");
  if (!id.empty() && id.size() <= outbox_id_max && std::ranges::all_of(id, is_plain)) {
    read.name.id = read.message_id = id;
  } else {
    read.message_id = "outbox/" + stepd::text::base64(id.substr(0, outbox_id_max));
  }
  return read;
}

[[nodiscard]] std::vector<std::string> numbers_of_first(Connection& connection,
                                                        const Driver& driver,
                                                        const Address& address,
                                                        const std::string& tenant) {
  const std::string unnamed = tenant == address.first_tenant ? " OR tenant IS NULL" : "";
  Answer found =
      connection.run("SELECT number, " + size_in(driver) +
                         " AS size FROM stepd_outbox WHERE tenant = " + placeholder(driver, 1) +
                         unnamed + " ORDER BY number LIMIT " + std::to_string(outbox_rows_max),
                     {value(tenant)});
  found.rows.resize(rows_that_fit(found));
  std::vector<std::string> numbers;
  numbers.reserve(found.rows.size());
  for (const auto& row : found.rows) numbers.push_back(text_in(row, "number"));
  return numbers;
}

[[nodiscard]] std::vector<OutboxRow> rows_numbered(Connection& connection, const Driver& driver,
                                                   const std::vector<std::string>& numbers) {
  std::string columns = "number, substr(id, 1, " + std::to_string(outbox_id_max + 1) + ") AS id";
  const std::string fits = size_in(driver) + " <= " + std::to_string(outbox_row_bytes_max);
  for (const std::string_view column : outbox_texts) {
    columns.append(", CASE WHEN ").append(fits).append(" THEN ").append(column);
    columns.append(" END AS ").append(column);
  }
  std::string list;
  for (const std::string& number : numbers) list.append(list.empty() ? "" : ", ").append(number);
  const Answer found = connection.run("SELECT " + columns + " FROM stepd_outbox WHERE number IN (" +
                                      list + ") ORDER BY number");
  std::vector<OutboxRow> rows;
  rows.reserve(found.rows.size());
  for (const auto& row : found.rows) rows.push_back(row_in(row));
  return rows;
}

/// Reads a row of PostgreSQL in UTF-8, or else as its bytes are stored. It ends any transaction.
[[nodiscard]] std::vector<OutboxRow> row_in_any_encoding(Connection& connection,
                                                         const Driver& driver,
                                                         const std::string& number) {
  const auto read = [&](const std::string& encoding) {
    connection.roll_back();
    connection.begin_reading();
    connection.run("SET LOCAL client_encoding = " + encoding);
    auto rows = rows_numbered(connection, driver, {number});
    connection.roll_back();
    return rows;
  };
  try {
    return read("UTF8");
  } catch (const SqlError& error) {
    if (error.trouble() != Trouble::refused) throw;
    return read("SQL_ASCII");
  }
}

/// PostgreSQL shows a row before its synchronous standby has it, if the writer's wait was
/// cancelled. A row lock is logged, so its commit waits until the standby has everything before it.
[[nodiscard]] Answer read_replicated(Connection& connection, const std::string& select) {
  Answer answer = connection.run(R"sql(
SELECT *, current_setting('synchronous_standby_names') <> ''
  AND current_setting('transaction_read_only') = 'off'
  AND has_any_column_privilege('stepd_once', 'UPDATE') AS awaits_standby FROM ()sql" +
                                 select + ") found");
  if (!answer.rows.empty() && answer.rows.front().at("awaits_standby").as_bool()) {
    connection.run(select + " FOR KEY SHARE");
    connection.commit();
  }
  return answer;
}

}  // namespace

std::string SqlBackend::definition(const Address& address) const {
  return stepd::once_table(driver_.dialect, address.name) + stepd::outbox_table(driver_.dialect);
}

void SqlBackend::check_statement(const std::string& statement, const std::string& where) const {
  if (statement.find('\0') != statement.npos) {
    throw stepd::Refused{"statement_refused",
                         where + "the statement contains a zero byte: remove it"};
  }
  const Keywords words = leading_keywords(driver_.dialect, statement);
  if (!ends_transaction(driver_.dialect, words)) return;
  throw stepd::Refused{"ends_transaction", where + words[0] +
                                               " would end the transaction that all statements "
                                               "are in: leave it out, or run it elsewhere"};
}

bool SqlBackend::insert(Session& session, const stepd::OnceRow& row) const {
  if (session->run(stepd::once_insert(row, session.address().name)).changed != 1) return false;
  require_key(session);
  return true;
}

void SqlBackend::set_output(Session& session, const std::string& key,
                            const std::string& json) const {
  static_cast<void>(session->run(stepd::once_set_output(key, {}, json)));
}

bool SqlBackend::undo(Session& session, const std::string& key) const {
  return session->run(stepd::once_undo(key, {})).changed == 1;
}

bool SqlBackend::write_void(Pool& pool, const Address& address, const stepd::OnceRow& row) {
  return void_rows_.write(pool, address, stepd::once_insert(row, address.name));
}

std::optional<StoredRow> SqlBackend::find(Session& session, const std::string& key) const {
  // A server that is set to READ UNCOMMITTED would show a plain read the row of an open
  // transaction.
  const bool needs_lock = driver_.dialect == stepd::SqlDialect::mariadb;
  session.begin_reading();
  const std::string select =
      stepd::once_select(key, {}) + (needs_lock ? " LOCK IN SHARE MODE" : "");
  const Answer answer = driver_.dialect == stepd::SqlDialect::postgres
                            ? read_replicated(*session, select)
                            : session->run(select);
  session->roll_back();
  if (answer.rows.empty()) return std::nullopt;
  StoredRow row{text_in(answer.rows.front(), "state")};
  const std::string output = text_in(answer.rows.front(), "output");
  if (!output.empty()) row.output = stepd::once_output(output).value_or("");
  return row;
}

Inspection SqlBackend::inspect(Session& session) const {
  session.begin();
  Answer answer;
  try {
    answer =
        session->run("SELECT part, call_number FROM stepd_once WHERE execute_key = 'database'");
  } catch (const SqlError& error) {
    session->roll_back();
    if (error.trouble() == Trouble::no_table) return {Standing::missing};
    throw;
  }
  session->roll_back();
  Inspection inspection{.standing = Standing::other_name,
                        .renaming = "UPDATE stepd_once SET part = '" + session.address().name +
                                    "' WHERE execute_key = 'database'"};
  for (const auto& row : answer.rows) {
    const std::string name = text_in(row, "part");
    if (name == session.address().name) {
      const bool is_known = row.at("call_number") == boost::json::value(table_version);
      return {is_known ? Standing::ready : Standing::other_version, name};
    }
    inspection.names += (inspection.names.empty() ? "" : ", ") + name;
  }
  return inspection;
}

std::optional<std::string> SqlBackend::end_of_batch(Session& session,
                                                    const std::string& after) const {
  session.begin_reading();
  const Answer found = session->run(
      "SELECT execute_key FROM stepd_once WHERE execute_key > " + placeholder(driver_, 1) +
          " ORDER BY execute_key LIMIT 1 OFFSET " + std::to_string(TidyBatch::rows_max - 1),
      {value(after)});
  session->roll_back();
  if (found.rows.empty()) return std::nullopt;
  return text_of(found.rows.front().at("execute_key"));
}

/// A range of the primary key limits the rows that are read and locked, as well as those deleted.
std::int64_t SqlBackend::delete_batch(Session& session, const TidyBatch& batch) const {
  std::string sql =
      "DELETE FROM stepd_once WHERE execute_key LIKE '%/transaction/execute' AND at_unix_ms < " +
      std::to_string(batch.before_unix_ms) + " AND execute_key > " + placeholder(driver_, 1);
  std::vector<value> keys;
  keys.emplace_back(batch.after);
  if (batch.last) {
    sql += " AND execute_key <= " + placeholder(driver_, 2);
    keys.emplace_back(*batch.last);
  }
  session.begin();
  const std::int64_t removed = session->run(sql, keys).changed;
  session->commit();
  return removed;
}

std::vector<OutboxRow> SqlBackend::first_rows(Connection& connection, const Address& address,
                                              const std::string& tenant) const {
  const auto numbers = numbers_of_first(connection, driver_, address, tenant);
  if (numbers.empty()) return {};
  try {
    return rows_numbered(connection, driver_, numbers);
  } catch (const SqlError& error) {
    if (driver_.dialect != stepd::SqlDialect::postgres || error.trouble() != Trouble::refused)
      throw;
  }
  // PostgreSQL refuses the whole query for one row that it cannot convert to UTF-8.
  std::vector<OutboxRow> rows;
  for (const std::string& number : numbers) {
    for (OutboxRow& row : row_in_any_encoding(connection, driver_, number)) {
      rows.push_back(std::move(row));
    }
  }
  return rows;
}

/// One by one, by their keys: of several at a time MariaDB could lock more than those, and wait for
/// transactions that have not ended.
void SqlBackend::remove_rows(Session& session, const std::vector<RowName>& rows) const {
  if (rows.empty()) return;
  const std::string by_number =
      "DELETE FROM stepd_outbox WHERE number = " + placeholder(driver_, 1);
  const std::string by_both = by_number + " AND id = " + placeholder(driver_, 2);
  session.begin();
  for (const RowName& row : rows) {
    static_cast<void>(row.id ? session->run(by_both, {row.number, value(*row.id)})
                             : session->run(by_number, {row.number}));
  }
  session->commit();
}

bool SqlBackend::has_outbox(Session& session) const {
  std::string sql = "SELECT 1 FROM sqlite_master WHERE name = 'stepd_outbox'";
  if (driver_.dialect == stepd::SqlDialect::postgres) {
    sql = "SELECT 1 WHERE to_regclass('stepd_outbox') IS NOT NULL";
  } else if (driver_.dialect == stepd::SqlDialect::mariadb) {
    sql =
        "SELECT 1 FROM information_schema.tables "
        "WHERE table_schema = DATABASE() AND table_name = 'stepd_outbox'";
  }
  session.begin_reading();
  const bool exists = !session->run(sql).rows.empty();
  session->roll_back();
  return exists;
}

void SqlBackend::require_outbox(Session& session) const {
  session.begin();
  static_cast<void>(session->run("DELETE FROM stepd_outbox WHERE number = 0"));
  session->roll_back();
}

}  // namespace databases
