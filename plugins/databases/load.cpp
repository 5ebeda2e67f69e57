#include "plugins/databases/load.hpp"

#include <boost/algorithm/string/join.hpp>
#include <boost/algorithm/string/predicate.hpp>
#include <charconv>
#include <cstdlib>

#include "base/encoding/utf8.hpp"
#include "plugins/databases/keywords.hpp"
#include "plugins/databases/table_columns.hpp"
#include "plugins/rows/row_reader.hpp"
#include "plugins/rows/typed_rows.hpp"

namespace databases {
namespace {

using boost::json::value;
using rows::Cell;

constexpr std::size_t batch_bytes = 65'536;

/// The rows of a file on their way into a table.
struct Load {
  const rows::TextFile& file;
  std::unique_ptr<rows::RowReader> reader;
  Table table{};
  std::vector<std::string> columns{};  // These are the table's, without quotes.
  std::vector<std::size_t> sources{};  // Each column has its value in this cell of a row.
  std::vector<rows::CellType> types{};
};

[[nodiscard]] bool is_postgres(const Driver& driver) {
  return driver.dialect == stepd::SqlDialect::postgres;
}

/// Returns a text such as `countries ("name", "code")`.
[[nodiscard]] std::string target_of(const Driver& driver, const Load& load) {
  std::string list;
  for (const std::string& column : load.columns) {
    list.append(list.empty() ? "" : ", ").append(quoted_name(driver, column));
  }
  return load.table.name + " (" + list + ")";
}

/// JSON leaves out a field that no row has a value for, so its column gets its default.
void choose_columns(stepd::Context& context, Load& load, const std::vector<std::string>& in_file,
                    const SqlStatement& statement) {
  if (!statement.columns) {
    load.columns = in_file;
    for (std::size_t at = 0; at < in_file.size(); ++at) load.sources.push_back(at);
    return;
  }
  std::vector<std::string> missing;
  for (const auto& [column, source] : *statement.columns) {
    if (const auto found = rows::find_column(in_file, source)) {
      load.columns.push_back(column);
      load.sources.push_back(*found);
    } else {
      missing.push_back(source);
    }
  }
  if (missing.empty()) return;
  if (load.columns.empty() || !load.reader->is_json()) {
    std::string message = load.file.name() + " has no column \"" + missing.front() +
                          "\": correct columns; the file has " +
                          boost::algorithm::join(in_file, ", ");
    message.resize(stepd::text::utf8_prefix(message.substr(0, 2'000)));
    throw stepd::Refused{"bad_file", message};
  }
  context.info("no row has these fields",
               {{"file", load.file.name()}, {"fields", boost::algorithm::join(missing, ", ")}});
}

/// Finds the columns in the table, where a header's `Email` matches `email`, and makes the reader
/// convert the texts of those that `types` does not name.
void match_columns(Load& load, const Driver& driver, const std::vector<std::string>& in_file,
                   const SqlStatement& statement, DateReader dates) {
  using Misfit = rows::TypedColumn::Misfit;
  const bool is_sqlite = driver.dialect == stepd::SqlDialect::sqlite;
  const bool is_json = load.reader->is_json();
  std::vector<bool> is_stated(in_file.size());
  for (const auto& [name, type] :
       statement.types.value_or(std::map<std::string, rows::CellType>{})) {
    is_stated.at(rows::find_column(in_file, name).value_or(in_file.size())) = true;
  }
  std::vector<rows::TypedColumn> typed;
  std::size_t width = in_file.size();
  for (std::size_t at = 0; at < load.columns.size(); ++at) {
    const auto found = rows::find_column(load.table.columns, load.columns[at]);
    if (!found && !(is_sqlite && boost::algorithm::iequals(load.columns[at], "rowid"))) {
      throw SqlError{Trouble::refused, "the table " + load.table.name + " has no column \"" +
                                           load.columns[at] +
                                           "\": set columns to choose and rename the file's, or "
                                           "skip_lines if this is not its header"};
    }
    const rows::CellType type =
        load.types.emplace_back(found ? load.table.types[*found] : rows::CellType::text);
    if (found) load.columns[at] = load.table.columns[*found];
    const bool is_date = type == rows::CellType::date;
    const bool is_stated_date = is_date && statement.date_order;
    // SQLite has no dates or booleans of its own, so it stores a JSON string as it is.
    const bool is_kept = is_sqlite && is_json && type != rows::CellType::number;
    if (type == rows::CellType::text || is_stated[load.sources[at]] ||
        (!is_stated_date && (is_kept || (is_date && dates == DateReader::database)))) {
      continue;
    }
    // A cell that also fills another column is copied, so that this one keeps its text.
    const std::size_t source = load.sources[at];
    if (std::ranges::count(load.sources, source) > 1) load.sources[at] = width++;
    typed.push_back({source, load.sources[at], type,
                     is_sqlite && !is_json ? Misfit::refused_unless_number : Misfit::passed_on,
                     found && load.table.is_whole[*found]});
  }
  load.reader = rows::typed_rows(load.file, statement, std::move(load.reader), in_file, typed);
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
  load.reader->seek(first);
  while (row > 0 && load.reader->next()) --row;
  const std::string_view detail{rest};
  const auto column = detail.starts_with(", column ") ? detail.substr(0, detail.find(':')) : "";
  return {error.trouble(),
          load.file.place(load.reader->line()).append(column) + ": " + error.what()};
}

[[nodiscard]] std::int64_t copy_rows(Session& session, const Load& load) {
  const rows::TextFile::Position first = load.reader->position();
  bool has_more = true;
  const auto fill = [&](std::string& data) {
    while (has_more && data.size() < batch_bytes) {
      has_more = load.reader->next();
      if (!has_more) return;
      const std::span<const Cell> cells = load.reader->cells();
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
/// type, and gets one if a double holds all its digits. Its own reading of a text can be inexact.
[[nodiscard]] value parameter_of(const Cell& cell, rows::CellType type, const Driver& driver) {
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
    const bool fits_double = cell.text.size() <= 16 || type == rows::CellType::number;
    if (double fraction = 0; fits_double && parses(fraction)) return fraction;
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
  for (bool has_more = load.reader->next(); has_more;) {
    Batch batch;
    std::size_t bytes = 0;
    while (has_more && batch.parameters.size() < batch_parameters && bytes < batch_bytes) {
      const std::span<const Cell> cells = load.reader->cells();
      for (std::size_t at = 0; at < load.sources.size(); ++at) {
        const Cell& cell = cells[load.sources[at]];
        batch.parameters.push_back(parameter_of(cell, load.types[at], session.driver()));
        bytes += cell.text.size();
      }
      batch.lines.push_back(load.reader->line());
      has_more = load.reader->next();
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

bool sets_date_style(const SqlStatement& statement) {
  return statement.sql && boost::algorithm::icontains(statement.sql->substr(0, 200), "datestyle");
}

std::int64_t load_file(stepd::Context& context, Session& session, const files::TenantFolder& folder,
                       const SqlStatement& statement, DateReader dates) {
  const std::string name = statement.file.value_or("");
  if (statement.sql) {
    return copy_bytes(context, session, *statement.sql, folder.open_existing(name));
  }
  rows::TextFile file{context, folder, name, statement.encoding};
  Load load{.file = file, .reader = rows::open_rows(file, statement)};
  const std::vector<std::string> in_file = load.reader->columns();
  if (in_file.empty()) return 0;
  choose_columns(context, load, in_file, statement);
  load.table = describe_table(session, statement.table.value_or(""));
  match_columns(load, session.driver(), in_file, statement, dates);
  const std::int64_t changed =
      load.table.takes_copy ? copy_rows(session, load) : insert_rows(session, load);
  rows::log_skipped(context, file, load.reader->skipped());
  return changed;
}

}  // namespace databases
