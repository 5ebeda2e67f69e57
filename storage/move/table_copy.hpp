#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "storage/postgres/connection.hpp"
#include "storage/sqlite/database.hpp"

namespace stepd::storage::move {

/// Inserts rows into one table, a few megabytes at a time.
class TableCopy {
 public:
  /// `columns` has their names with blanks between. A name followed by `$` is of `bytea`, by `?` of
  /// `boolean`, and otherwise of a number. The connection is borrowed.
  TableCopy(postgres::Connection& connection, std::string_view table, std::string_view columns);

  /// Values for the next columns of the current row.
  template <class... Values>
  void add(const Values&... values) {
    (arrays_.at(next_++).add(values), ...);
  }
  /// The same from the first columns of a SQLite row, up to the end of the current row. A string
  /// that is NULL becomes empty.
  void add_rest(const sqlite::Rows& row);
  void end_row();
  /// Inserts what is left.
  void flush();

 private:
  postgres::Connection& connection_;
  std::string insert_;
  std::vector<postgres::Type> types_;
  std::vector<postgres::Array> arrays_;
  std::size_t next_ = 0;
  std::size_t rows_ = 0;
};

}  // namespace stepd::storage::move
