#include "plugins/databases/table_columns.hpp"

#include <algorithm>
#include <boost/algorithm/string/case_conv.hpp>
#include <boost/algorithm/string/predicate.hpp>
#include <boost/algorithm/string/replace.hpp>
#include <boost/json/parse.hpp>

namespace databases {
namespace {

using boost::json::value;
using rows::CellType;

/// A declared type that is not known here leaves the texts to the database.
[[nodiscard]] CellType type_of(stepd::SqlDialect dialect, std::string declared) {
  boost::algorithm::to_lower(declared);
  const std::string word = declared.substr(0, declared.find_first_of("( "));
  const auto is_among = [&word](std::initializer_list<std::string_view> words) {
    return std::ranges::contains(words, word);
  };
  if (declared.ends_with(']')) return CellType::text;
  if (is_among({"date", "datetime", "timestamp", "timestamptz"})) return CellType::date;
  if (word.starts_with("bool") || declared.starts_with("tinyint(1)")) {
    return dialect == stepd::SqlDialect::postgres ? CellType::text : CellType::boolean;
  }
  const bool is_number =
      is_among({"int", "integer", "tinyint", "smallint", "mediumint", "bigint", "int2", "int4",
                "int8", "unsigned", "numeric", "number", "decimal", "real", "float", "double"});
  return is_number ? CellType::number : CellType::text;
}

void add_column(Table& table, stepd::SqlDialect dialect, std::string name,
                const std::string& type) {
  table.columns.push_back(std::move(name));
  table.types.push_back(type_of(dialect, type));
  table.is_whole.push_back(boost::algorithm::icontains(type, "int"));
}

/// The answer's column `columns` has a JSON list of pairs of a name and a type.
void add_columns(Table& table, stepd::SqlDialect dialect, const Answer& answer) {
  const value columns = boost::json::parse(text_in(answer.rows.at(0), "columns"));
  for (const value& column : columns.as_array()) {
    add_column(table, dialect, text_of(column.at(0)), text_of(column.at(1)));
  }
}

/// The name may have a schema, and is read as in a statement.
[[nodiscard]] Table describe_in_postgres(Connection& connection, const std::string& name) {
  const Answer found = connection.run(
      "SELECT oid::pg_catalog.regclass::text AS name, relkind <> 'v' AND NOT relhasrules"
      " AND NOT pg_catalog.row_security_active(oid) AS takes_copy,"
      " pg_catalog.to_json(ARRAY(SELECT ARRAY[attname::text, pg_catalog.format_type("
      "CASE WHEN typtype = 'd' THEN typbasetype ELSE atttypid END, NULL)]"
      " FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type AS t ON t.oid = atttypid"
      " WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped))::text AS columns"
      " FROM pg_catalog.pg_class AS c WHERE oid = $1::text::pg_catalog.regclass",
      std::vector<value>(1, value(name)));
  if (found.rows.empty()) throw SqlError{Trouble::refused, "there is no table " + name};
  Table table{.name = text_in(found.rows[0], "name"),
              .takes_copy = found.rows[0].at("takes_copy").as_bool()};
  add_columns(table, stepd::SqlDialect::postgres, found);
  return table;
}

}  // namespace

/// SQLite takes an unknown name in double quotes for a string, but not one in backticks.
std::string quoted_name(const Driver& driver, const std::string& name) {
  if (name.contains('\0')) throw SqlError{Trouble::refused, "a name has a zero byte"};
  const std::string quote = driver.dialect == stepd::SqlDialect::postgres ? "\"" : "`";
  return quote + boost::algorithm::replace_all_copy(name, quote, quote + quote) + quote;
}

Table describe_table(Session& session, const std::string& name) {
  const Driver& driver = session.driver();
  if (driver.dialect == stepd::SqlDialect::postgres) return describe_in_postgres(*session, name);
  Table table{.name = boost::algorithm::replace_first_copy(quoted_name(driver, name), ".", "`.`")};
  if (driver.dialect == stepd::SqlDialect::mariadb) {
    for (const auto& row : session->run("SHOW COLUMNS FROM " + table.name).rows) {
      add_column(table, driver.dialect, text_in(row, "Field"), text_in(row, "Type"));
    }
    return table;
  }
  const std::size_t dot = name.find('.');
  const Answer found = session->run(
      "SELECT json_group_array(json_array(name, type)) AS columns FROM pragma_table_xinfo(?, ?)",
      {value(name.substr(dot + 1)),
       dot == std::string::npos ? value() : value(name.substr(0, dot))});
  add_columns(table, driver.dialect, found);
  if (table.columns.empty()) throw SqlError{Trouble::refused, "there is no table " + name};
  return table;
}

}  // namespace databases
