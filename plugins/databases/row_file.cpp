#include "plugins/databases/row_file.hpp"

#include <stepd/json_writer.hpp>

#include "base/encoding/unicode.hpp"
#include "plugins/rows/text_file.hpp"

namespace databases {

void RowFile::set_columns(const std::vector<std::string_view>& names) {
  if (!columns_.empty()) {
    throw SqlError{Trouble::refused, "it has several results, and a file takes only one"};
  }
  columns_.assign(names.begin(), names.end());
  writer_.set_columns(names);
}

void RowFile::add(const boost::json::value& cell) {
  if (!cell.is_string()) {
    writer_.add_json(stepd::json_text(cell));
  } else if (stepd::text::is_utf8(cell.get_string())) {
    writer_.add_text(cell.get_string());
  } else {
    throw SqlError{Trouble::refused, "the column " +
                                         rows::excerpt(columns_.at(cells_ % columns_.size())) +
                                         " of row " + std::to_string(cells_ / columns_.size() + 1) +
                                         " has bytes that are not UTF-8: select it as hexadecimal"};
  }
  ++cells_;
}

}  // namespace databases
