#pragma once

#include <memory>
#include <string>

#include "plugins/rows/row_reader.hpp"

namespace rows {

/// The rows are the elements of the list at a JSON Pointer. The reader borrows the file.
[[nodiscard]] std::unique_ptr<RowReader> json_list_rows(TextFile& file, const std::string& pointer);

/// The rows are JSON values that follow each other. The reader borrows the file.
[[nodiscard]] std::unique_ptr<RowReader> json_line_rows(TextFile& file);

}  // namespace rows
