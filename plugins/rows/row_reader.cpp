#include "plugins/rows/row_reader.hpp"

#include <algorithm>
#include <boost/algorithm/string/predicate.hpp>
#include <stepd/json_text.hpp>
#include <stepd/outcome.hpp>

#include "plugins/rows/csv_rows.hpp"
#include "plugins/rows/json_rows.hpp"
#include "plugins/rows/typed_rows.hpp"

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
  if (file.peek() == '<' || file.rest().starts_with("```")) {
    file.refuse(1,
                "the file begins like HTML, XML or Markdown: check what has written it, or set "
                "format to csv");
  }
  return Format::csv;
}

}  // namespace

std::unique_ptr<RowReader> open_rows(TextFile& file, const Options& options) {
  if (options.decimal_mark && options.decimal_mark != "." && options.decimal_mark != ",") {
    throw stepd::Refused{"bad_field", R"(decimal_mark must be "." or ",")"};
  }
  auto reader = open_plain_rows(file, options);
  if (!options.types) return reader;
  const std::vector<std::string> names = reader->columns();
  std::vector<TypedColumn> typed;
  for (const auto& [name, type] : *options.types) {
    const auto index = find_column(names, name);
    if (!index) {
      file.refuse(reader->line(), "the header has no column " + excerpt(name) + ": correct types");
    }
    if (type != CellType::text) typed.push_back({.index = *index, .target = *index, .type = type});
  }
  return typed_rows(file, options, std::move(reader), names, typed);
}

std::unique_ptr<RowReader> open_plain_rows(TextFile& file, const Options& options) {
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

std::string json_of(std::span<const std::string> columns, std::span<const Cell> cells) {
  std::string object = "{";
  for (std::size_t at = 0; at < columns.size(); ++at) {
    if (at != 0) object += ',';
    stepd::detail::append_string(object, columns[at]);
    object += ':';
    const Cell& cell = cells[at];
    if (cell.kind == Cell::Kind::text || cell.kind == Cell::Kind::empty) {
      stepd::detail::append_string(object, cell.text);
    } else {
      object += cell.kind == Cell::Kind::null ? "null" : cell.text;
    }
  }
  return object + '}';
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

void log_skipped(stepd::Context& context, const TextFile& file, const Skipped& skipped) {
  const auto log = [&](const char* message, const char* unit, std::int64_t count) {
    if (count != 0) context.info(message, {{"file", file.name()}, {unit, std::to_string(count)}});
  };
  log("a title was skipped", "lines", skipped.title_lines);
  log("empty rows were skipped", "rows", skipped.empty_rows);
  log("ragged rows were skipped", "rows", skipped.ragged_rows);
}

}  // namespace rows
