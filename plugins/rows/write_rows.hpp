#pragma once

#include <boost/describe.hpp>
#include <optional>
#include <stepd/json_text.hpp>
#include <string>
#include <vector>

#include "plugins/rows/row_writer.hpp"

namespace rows {

/// The arguments of `file_rows.write`.
struct WriteRequest {
  std::string file;
  std::vector<stepd::JsonText> rows;  // They are texts, so that numbers keep all their digits.
  std::optional<std::vector<std::string>> columns;
  std::optional<RowFormat> format;
  std::optional<bool> byte_order_mark;
};
BOOST_DESCRIBE_STRUCT(WriteRequest, (), (file, rows, columns, format, byte_order_mark))

/// Adds the columns and the rows. Throws stepd::Refused for a row that does not fit the columns.
void write_rows(RowWriter& writer, const WriteRequest& request);

}  // namespace rows
