#include "plugins/rows/row_reader.hpp"

#include <algorithm>
#include <boost/algorithm/string/predicate.hpp>
#include <stepd/outcome.hpp>

#include "plugins/rows/csv_rows.hpp"
#include "plugins/rows/json_rows.hpp"

namespace rows {
namespace {

[[nodiscard]] Format format_of(TextFile& file, const Options& options) {
  if (options.format) return *options.format;
  const auto ends_with = [&](const char* end) {
    return boost::algorithm::iends_with(file.name(), end);
  };
  // A whole list under such a name would be taken for one row.
  if ((ends_with(".jsonl") || ends_with(".ndjson")) && file.peek() != '[') return Format::jsonl;
  if (ends_with(".json") || options.list) return Format::json;
  if (file.peek() == '{' || file.peek() == '[') {
    file.refuse(1, "the file's start does not fit its name: set format to json, jsonl or csv");
  }
  return Format::csv;
}

}  // namespace

std::unique_ptr<RowReader> open_rows(TextFile& file, const Options& options) {
  const Format format = format_of(file, options);
  if (options.list && format != Format::json) {
    throw stepd::Refused{"bad_field", "list applies only to the format json: remove it"};
  }
  if (format == Format::csv) return csv_rows(file, options);
  if (static_cast<const CsvOptions&>(options) != CsvOptions{}) {
    throw stepd::Refused{"bad_field", file.name() +
                                          " is read as JSON: remove the options for CSV, or set "
                                          "format to csv"};
  }
  return format == Format::json ? json_list_rows(file, options.list.value_or(""))
                                : json_line_rows(file);
}

std::optional<std::size_t> find_column(const std::vector<std::string>& names,
                                       const std::string& wanted) {
  const auto is_alike = [&](const std::string& name) {
    return boost::algorithm::iequals(name, wanted);
  };
  auto found = std::ranges::find(names, wanted);
  if (found == names.end()) found = std::ranges::find_if(names, is_alike);
  if (found == names.end()) return std::nullopt;
  return static_cast<std::size_t>(found - names.begin());
}

void log_skipped(stepd::Context& context, const TextFile& file, std::int64_t count) {
  if (count == 0) return;
  context.info("ragged rows were skipped",
               {{"file", file.name()}, {"rows", std::to_string(count)}});
}

}  // namespace rows
