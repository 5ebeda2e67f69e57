#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "plugins/rows/row_reader.hpp"

namespace rows {

struct TypedColumn {
  /// What happens to a text that is no value of the type.
  enum class Misfit : std::uint8_t {
    refused,
    refused_unless_number,  // SQLite stores anything, and has numbers for dates and booleans.
    passed_on               // The database knows further spellings, and refuses the others.
  };
  std::size_t index = 0;
  std::size_t target = 0;  // The value goes to this cell, which may lie behind those of the file.
  CellType type = CellType::text;
  Misfit misfit = Misfit::refused;
  bool is_whole = false;  // It holds integers, so `1.200` may well be 1200 in any file.
};

/// Returns a reader that converts the texts in these columns of `reader`, whose columns are
/// `names`. It borrows the first two arguments.
///
/// All cells of a column have one decimal mark or one order of day and month. If a cell such as
/// `01/02/2024` leaves that open, the other cells decide; if they do not, the file is refused.
[[nodiscard]] std::unique_ptr<RowReader> typed_rows(const TextFile& file, const Options& options,
                                                    std::unique_ptr<RowReader> reader,
                                                    std::vector<std::string> names,
                                                    std::span<const TypedColumn> columns);

}  // namespace rows
