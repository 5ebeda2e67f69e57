#include "plugins/rows/write_rows.hpp"

#include <algorithm>
#include <format>
#include <map>
#include <set>
#include <stepd/json_view.hpp>
#include <stepd/outcome.hpp>

#include "plugins/rows/text_file.hpp"

namespace rows {
namespace {

using stepd::detail::JsonView;

[[noreturn]] void refuse(const std::string& message) { throw stepd::Refused{"bad_field", message}; }

/// Returns the fields of all rows, in the order of their first appearance.
[[nodiscard]] std::vector<std::string> fields_of(const std::vector<stepd::JsonText>& rows) {
  std::vector<std::string> names;
  std::set<std::string> seen;
  for (const stepd::JsonText& row : rows) {
    if (!row.text().starts_with('{')) continue;
    JsonView{row.text()}.each_member([&](const std::string& name, const JsonView&) {
      if (seen.insert(name).second) names.push_back(name);
    });
  }
  return names;
}

}  // namespace

void write_rows(RowWriter& writer, const WriteRequest& request) {
  if (!request.columns && writer.format() == RowFormat::jsonl) {
    for (const stepd::JsonText& row : request.rows) writer.add_line(row.text());
    return;
  }
  const std::vector<std::string> names =
      request.columns ? *request.columns : fields_of(request.rows);
  std::map<std::string_view, std::size_t> indexes;
  for (const std::string& name : names) {
    if (!indexes.emplace(name, indexes.size()).second)
      refuse("/columns: has " + excerpt(name) + " twice: remove one");
  }
  // A CSV file without a header would look cut off, so it gets one without a name.
  writer.set_columns(names.empty() ? std::vector<std::string_view>{""}
                                   : std::vector<std::string_view>{names.begin(), names.end()});
  for (std::size_t at = 0; at < request.rows.size(); ++at) {
    const JsonView row{request.rows[at].text()};
    std::vector<JsonView> cells;
    if (row.is_object()) {
      cells.resize(names.size(), JsonView{"null"});
      row.each_member([&](const std::string& name, const JsonView& value) {
        if (const auto found = indexes.find(name); found != indexes.end())
          cells[found->second] = value;
      });
    } else if (row.is_array() && request.columns) {
      row.each_element([&](const JsonView& value) { cells.push_back(value); });
    }
    if (cells.empty() || cells.size() != names.size()) {
      refuse(
          std::format("/rows/{}: must be an object with a field, or a list with a value for each "
                      "name in columns",
                      at));
    }
    for (const JsonView& cell : cells) {
      cell.is_string() ? writer.add_text(cell.string()) : writer.add_json(cell.text());
    }
  }
}

}  // namespace rows
