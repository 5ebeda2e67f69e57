#pragma once

#include "plugins/rows/csv_record.hpp"
#include "plugins/rows/options.hpp"
#include "plugins/rows/text_file.hpp"

namespace rows {

struct Layout {
  Dialect dialect{};
  std::int64_t title_lines = 0;
};

/// Finds the dialect from the options and the first rows, and moves the file past any title, to its
/// header. Throws stepd::Refused if the file can be read in two ways.
[[nodiscard]] Layout find_layout(TextFile& file, const CsvOptions& options);

}  // namespace rows
