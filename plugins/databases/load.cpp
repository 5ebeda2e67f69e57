#include "plugins/databases/load.hpp"

#include <boost/algorithm/string/join.hpp>
#include <boost/algorithm/string/replace.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/value_to.hpp>
#include <charconv>
#include <cstdlib>

#include "plugins/databases/keywords.hpp"
#include "plugins/rows/row_reader.hpp"

namespace databases {
namespace {

using boost::json::value;
using rows::Cell;

constexpr std::size_t batch_bytes = 65'536;

/// The rows of a file on their way into a table.
struct Load {
  const rows::TextFile& file;
  rows::RowReader& reader;
  std::string table{};                 // This is quoted for SQL.
  std::vector<std::string> columns{};  // These are the table's, without quotes.
  std::vector<std::size_t> sources{};  // Each column has its value in this cell of a row.
};

[[nodiscard]] bool is_postgres(const Driver& driver) {
  return driver.dialect == stepd::SqlDialect::postgres;
}

/// SQLite takes an unknown name in double quotes for a string, but not one in backticks.
[[nodiscard]] std::string quoted_name(const Driver& driver, const std::string& name) {
  if (name.find('\0') != name.npos) throw SqlError{Trouble::refused, "a name has a zero byte"};
  const std::string quote = is_postgres(driver) ? "\"" : "`";
  return quote + boost::algorithm::replace_all_copy(name, quote, quote + quote) + quote;
}

/// Returns a text such as `countries ("name", "code")`.
[[nodiscard]] std::string target_of(const Driver& driver, const Load& load) {
  std::string list;
  for (const std::string& column : load.columns) {
    list.append(list.empty() ? "" : ", ").append(quoted_name(driver, column));
  }
  return load.table + " (" + list + ")";
}

void choose_columns(Load& load, const std::vector<std::string>& in_file,
                    const SqlStatement& statement) {
  if (!statement.columns) {
    load.columns = in_file;
    for (std::size_t at = 0; at < in_file.size(); ++at) load.sources.push_back(at);
    return;
  }
  for (const auto& [column, source] : *statement.columns) {
    const auto found = rows::find_column(in_file, source);
    if (!found) {
      std::string message = load.file.name() + " has no column \"" + source +
                            "\": correct columns; the file has " +
                            boost::algorithm::join(in_file, ", ");
      message.resize(rows::utf8_prefix(message.substr(0, 2'000)));
      throw stepd::Refused{"bad_file", message};
    }
    load.columns.push_back(column);
    load.sources.push_back(*found);
  }
}

/// Finds the table and its columns in PostgreSQL's catalogue, where a header's `Email` matches
/// `email` as in the other databases. Returns whether COPY does what INSERT would do there.
[[nodiscard]] bool resolve_in_postgres(Connection& connection, Load& load,
                                       const std::string& table) {
  const Answer found = connection.run(
      "SELECT oid::pg_catalog.regclass::text AS name, relkind <> 'v' AND NOT relhasrules"
      " AND NOT pg_catalog.row_security_active(oid) AS takes_copy,"
      " pg_catalog.to_json(ARRAY(SELECT attname FROM pg_catalog.pg_attribute"
      " WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped))::text AS columns"
      " FROM pg_catalog.pg_class AS c WHERE oid = $1::text::pg_catalog.regclass",
      std::vector<value>(1, value(table)));
  if (found.rows.empty()) throw SqlError{Trouble::refused, "there is no table " + table};
  load.table = text_in(found.rows[0], "name");
  const auto known = boost::json::value_to<std::vector<std::string>>(
      boost::json::parse(text_in(found.rows[0], "columns")));
  for (std::string& column : load.columns) {
    const auto found_at = rows::find_column(known, column);
    if (!found_at) {
      throw SqlError{Trouble::refused, "the table " + load.table + " has no column \"" + column +
                                           "\": set columns to choose and rename the file's"};
    }
    column = known[*found_at];
  }
  return found.rows[0].at("takes_copy").as_bool();
}

[[nodiscard]] bool is_null(const Cell& cell) {
  return cell.kind == Cell::Kind::null || cell.kind == Cell::Kind::empty;
}

/// Appends a cell in COPY's text format, in which each row takes one line.
void append_copy_text(std::string& data, const Cell& cell) {
  if (is_null(cell)) return void(data += "\\N");
  const char* plain = cell.text.data();
  const char* const end = plain + cell.text.size();
  for (const char* at = plain; at != end; ++at) {
    if (*at != '\\' && *at != '\n' && *at != '\r' && *at != '\t') continue;
    data.append(plain, static_cast<std::size_t>(at - plain)) += '\\';
    data += *at == '\n' ? 'n' : *at == '\r' ? 'r' : *at == '\t' ? 't' : '\\';
    plain = at + 1;
  }
  data.append(plain, static_cast<std::size_t>(end - plain));
}

/// The server counts the rows that it got, as in "COPY t, line 7, column n: ...". This reads the
/// file again to find that row's line. A server in another language gets its own words quoted.
[[nodiscard]] SqlError at_line_of_file(const CopyError& error, const Load& load,
                                       const rows::TextFile::Position& first) {
  constexpr std::string_view label = ", line ";
  const std::size_t at = error.context.find(label, error.context.find("COPY "));
  if (at == std::string::npos) return error.with_context();
  char* rest = nullptr;
  std::int64_t row = std::strtoll(error.context.c_str() + at + label.size(), &rest, 10);
  load.reader.seek(first);
  while (row > 0 && load.reader.next()) --row;
  const std::string_view detail{rest};
  const auto column = detail.starts_with(", column ") ? detail.substr(0, detail.find(':')) : "";
  return {error.trouble(),
          load.file.place(load.reader.line()).append(column) + ": " + error.what()};
}

[[nodiscard]] std::int64_t copy_rows(Session& session, const Load& load) {
  const rows::TextFile::Position first = load.reader.position();
  bool has_more = true;
  const auto fill = [&](std::string& data) {
    while (has_more && data.size() < batch_bytes) {
      has_more = load.reader.next();
      if (!has_more) return;
      const std::span<const Cell> cells = load.reader.cells();
      for (const std::size_t source : load.sources) {
        append_copy_text(data, cells[source]);
        data += '\t';
      }
      data.back() = '\n';
    }
  };
  try {
    return session->copy_in("COPY " + target_of(session.driver(), load) + " FROM STDIN", fill);
  } catch (const CopyError& error) {
    throw at_line_of_file(error, load, first);
  }
}

/// The servers read a decimal exactly from its text. SQLite needs a number for a column without a
/// type, and gets one if a double holds all its digits.
[[nodiscard]] value parameter_of(const Cell& cell, const Driver& driver) {
  if (is_null(cell)) return nullptr;
  if (cell.kind == Cell::Kind::boolean) return cell.text == "true";
  if (cell.kind == Cell::Kind::number && driver.dialect == stepd::SqlDialect::sqlite) {
    const char* const begin = cell.text.data();
    const char* const end = begin + cell.text.size();
    const auto parses = [&](auto& number) {
      const auto read = std::from_chars(begin, end, number);
      return read.ec == std::errc{} && read.ptr == end;
    };
    if (std::int64_t whole = 0; parses(whole)) return whole;
    if (double fraction = 0; cell.text.size() <= 16 && parses(fraction)) return fraction;
  }
  return value(cell.text);
}

/// These rows go into one INSERT.
struct Batch {
  std::vector<value> parameters;
  std::vector<std::int64_t> lines;
};

[[nodiscard]] std::string insert_sql(const Driver& driver, const Load& load, std::size_t count) {
  std::string sql = "INSERT INTO " + target_of(driver, load) + " VALUES (";
  const std::size_t width = load.columns.size();
  for (std::size_t at = 0; at < count * width; ++at) {
    if (at != 0) sql += at % width == 0 ? "),(" : ",";
    sql += is_postgres(driver) ? "$" + std::to_string(at + 1) : "?";
  }
  return sql + ")";
}

/// A failed INSERT is undone as a whole, so its rows are sent singly to find the line at fault.
/// PostgreSQL has aborted the transaction by then, and its error names the batch's lines.
[[noreturn]] void throw_at_line(const SqlError& error, Session& session, const Load& load,
                                const Batch& batch) {
  if (!is_postgres(session.driver()) && session->in_transaction()) {
    const std::string sql = insert_sql(session.driver(), load, 1);
    auto row = batch.parameters.begin();
    for (const std::int64_t line : batch.lines) {
      try {
        session->run(sql, {row, row + std::ssize(load.columns)});
      } catch (const SqlError& own) {
        throw SqlError{own.trouble(), load.file.place(line) + ": " + own.what()};
      }
      row += std::ssize(load.columns);
    }
  }
  throw SqlError{error.trouble(), load.file.place(batch.lines.front()) + " to " +
                                      std::to_string(batch.lines.back()) + ": " + error.what()};
}

[[nodiscard]] std::int64_t insert_rows(Session& session, const Load& load) {
  constexpr std::size_t batch_parameters = 2'000;
  std::int64_t changed = 0;
  for (bool has_more = load.reader.next(); has_more;) {
    Batch batch;
    std::size_t bytes = 0;
    while (has_more && batch.parameters.size() < batch_parameters && bytes < batch_bytes) {
      const std::span<const Cell> cells = load.reader.cells();
      for (const std::size_t source : load.sources) {
        batch.parameters.push_back(parameter_of(cells[source], session.driver()));
        bytes += cells[source].text.size();
      }
      batch.lines.push_back(load.reader.line());
      has_more = load.reader.next();
    }
    try {
      const std::string sql = insert_sql(session.driver(), load, batch.lines.size());
      changed += session->run(sql, batch.parameters).changed;
    } catch (const SqlError& error) {
      if (error.trouble() != Trouble::refused && error.trouble() != Trouble::duplicate) throw;
      throw_at_line(error, session, load, batch);
    }
  }
  return changed;
}

[[nodiscard]] std::int64_t load_table(Session& session, Load load, const SqlStatement& statement) {
  const std::vector<std::string> in_file = load.reader.columns();
  if (in_file.empty()) return 0;
  choose_columns(load, in_file, statement);
  const std::string table = statement.table.value_or("");
  if (is_postgres(session.driver())) {
    if (resolve_in_postgres(*session, load, table)) return copy_rows(session, load);
  } else {
    load.table =
        boost::algorithm::replace_first_copy(quoted_name(session.driver(), table), ".", "`.`");
  }
  return insert_rows(session, load);
}

/// Sends the file's bytes as psql's \copy does, so the statement's own options say what they mean.
[[nodiscard]] std::int64_t copy_bytes(stepd::Context& context, Session& session,
                                      const std::string& sql, const files::Upload& file) try {
  std::size_t offset = 0;
  return session->copy_in(sql, [&](std::string& data) {
    context.throw_if_stop_requested();
    if (offset == file.size()) return;
    data.resize(batch_bytes);
    data.resize(file.read(offset, data));
    offset += data.size();
  });
} catch (const CopyError& error) {
  throw error.with_context();
}

}  // namespace

void check_form(const SqlStatement& statement, const Driver& driver, const std::string& where) {
  const auto require = [&where](bool holds, const char* remedy) {
    if (!holds) throw stepd::Refused{"bad_field", where + remedy};
  };
  require(statement.sql.has_value() != statement.table.has_value(),
          "a statement needs either sql, or table and file");
  require(!statement.file || statement.params.empty(), "params do not go with a file: remove them");
  if (statement.table) {
    require(statement.file.has_value(), "table needs the file to load: add file");
    require(!statement.columns || !statement.columns->empty(), "columns is empty: remove it");
    return;
  }
  require(!statement.columns && static_cast<const rows::Options&>(statement) == rows::Options{},
          "the options for reading a file go with table: give table instead of sql");
  require(!statement.file ||
              (is_postgres(driver) &&
               leading_keywords(driver.dialect, statement.sql.value_or(""))[0] == "COPY"),
          "only PostgreSQL's COPY ... FROM STDIN takes a file: give table instead of sql");
}

std::int64_t load_file(stepd::Context& context, Session& session, const files::TenantFolder& folder,
                       const SqlStatement& statement) {
  const std::string name = statement.file.value_or("");
  if (statement.sql) {
    return copy_bytes(context, session, *statement.sql, rows::open_file(folder, name));
  }
  rows::TextFile file{context, folder, name, statement.encoding};
  const auto reader = rows::open_rows(file, statement);
  const std::int64_t changed = load_table(session, {file, *reader}, statement);
  rows::log_skipped(context, file, reader->skipped());
  return changed;
}

}  // namespace databases
