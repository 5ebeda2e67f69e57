#pragma once

#include <memory>

#include "plugins/rows/row_reader.hpp"

namespace rows {

/// Reads the header, and returns a reader of the rows below it. It borrows both arguments.
[[nodiscard]] std::unique_ptr<RowReader> csv_rows(TextFile& file, const CsvOptions& options);

}  // namespace rows
