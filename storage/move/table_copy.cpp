#include "storage/move/table_copy.hpp"

#include <sstream>

namespace stepd::storage::move {

using postgres::Type;

TableCopy::TableCopy(postgres::Connection& connection, std::string_view table,
                     std::string_view columns)
    : connection_(connection) {
  std::string names;
  std::string parameters;
  std::istringstream words{std::string(columns)};
  for (std::string name; words >> name;) {
    const Type type = name.ends_with('$')   ? Type::bytes
                      : name.ends_with('?') ? Type::boolean
                                            : Type::integer;
    if (type != Type::integer) name.pop_back();
    const char* separator = types_.empty() ? "" : ", ";
    types_.push_back(type);
    arrays_.emplace_back(type);
    names.append(separator).append(name);
    parameters.append(separator).append("$").append(std::to_string(types_.size()));
  }
  insert_ = "INSERT INTO " + std::string(table) + " (" + names + ") SELECT * FROM unnest(" +
            parameters + ")";
}

void TableCopy::add_rest(const sqlite::Rows& row) {
  for (int column = 0; next_ < types_.size(); ++column) {
    switch (types_[next_]) {
      case Type::boolean:
        add(row.integer(column) != 0);
        break;
      case Type::bytes:
        add(row.view(column));
        break;
      case Type::integer:
        add(row.maybe_integer(column));
        break;
    }
  }
}

void TableCopy::end_row() {
  constexpr std::size_t bytes_max = std::size_t{2} << 20U;
  next_ = 0;
  ++rows_;
  std::size_t bytes = 0;
  for (const postgres::Array& array : arrays_) bytes += array.bytes();
  if (bytes >= bytes_max) flush();
}

void TableCopy::flush() {
  if (rows_ == 0) return;
  std::vector<postgres::Parameter> parameters;
  parameters.reserve(arrays_.size());
  for (std::size_t column = 0; column < arrays_.size(); ++column) {
    parameters.push_back(arrays_[column].parameter());
    arrays_[column] = postgres::Array(types_[column]);
  }
  rows_ = 0;
  connection_.send_with(insert_, std::move(parameters));
  connection_.sync();
}

}  // namespace stepd::storage::move
