#include "plugins/rows/csv_rows.hpp"

#include <algorithm>
#include <set>
#include <stepd/json_text.hpp>
#include <stepd/outcome.hpp>

#include "plugins/rows/cell_types.hpp"
#include "plugins/rows/csv_layout.hpp"

namespace rows {
namespace {

constexpr const char* naming_remedy =
    "set header to a list of different names, and skip_lines to the number of lines above the rows";

/// Quotes the start of a cell for an error message.
[[nodiscard]] std::string excerpt(std::string_view text) {
  const std::string_view start = text.substr(0, utf8_prefix(text.substr(0, 60)));
  std::string quoted;
  stepd::detail::append_string(quoted, std::string{start} + (start == text ? "" : "…"));
  return quoted;
}

[[nodiscard]] std::string counted_cells(std::size_t count) {
  return std::to_string(count) + (count == 1 ? " cell" : " cells");
}

class CsvRows final : public RowReader {
 public:
  CsvRows(TextFile& file, const CsvOptions& options)
      : file_{file}, options_{options}, dialect_{find_layout(file, options)} {
    if (options.decimal_mark) {
      if (options.decimal_mark != "." && options.decimal_mark != ",") {
        throw stepd::Refused{"bad_field", R"(decimal_mark must be "." or ",")"};
      }
      decimal_mark_ = options.decimal_mark->front();
    }
    if (options.header && options.header->empty()) {
      throw stepd::Refused{"bad_field", "header is empty: list the names of the columns"};
    }
    name_columns(options.header ? *options.header : read_header());
    if (options.types) assign_types(*options.types);
    cells_.resize(columns_.size());
  }

  [[nodiscard]] bool next() override {
    while (read_record()) {
      if (const std::string problem = raggedness(); !problem.empty()) {
        if (options_.ragged != Ragged::skip) file_.refuse(line(), problem);
        ++skipped_;
        continue;
      }
      for (std::size_t at = 0; at < columns_.size(); ++at) cells_[at] = cell_of(columns_[at]);
      return true;
    }
    return false;
  }
  [[nodiscard]] std::int64_t line() const override { return record_.line(); }
  [[nodiscard]] std::string json() const override {
    std::string object = "{";
    for (std::size_t at = 0; at < columns_.size(); ++at) {
      if (at != 0) object += ',';
      stepd::detail::append_string(object, columns_[at].name);
      object += ':';
      const Cell& cell = cells_[at];
      if (cell.kind == Cell::Kind::text || cell.kind == Cell::Kind::empty) {
        stepd::detail::append_string(object, cell.text);
      } else {
        object += cell.kind == Cell::Kind::null ? "null" : cell.text;
      }
    }
    return object + '}';
  }

  [[nodiscard]] std::vector<std::string> columns() override {
    std::vector<std::string> names;
    names.reserve(columns_.size());
    for (const Column& column : columns_) names.push_back(column.name);
    return names;
  }
  [[nodiscard]] std::span<const Cell> cells() override { return cells_; }
  [[nodiscard]] TextFile::Position position() override { return file_.position(); }
  void seek(const TextFile::Position& position) override { file_.seek(position); }
  [[nodiscard]] std::int64_t skipped() const override { return skipped_; }

 private:
  struct Column {
    std::string name{};
    std::size_t index = 0;
    CellType type = CellType::text;
    std::string converted{};  // The current row's number or boolean is kept here.
  };

  [[nodiscard]] bool read_record() {
    while (record_.read(file_, dialect_)) {
      if (!record_.is_blank()) return true;
    }
    return false;
  }

  [[nodiscard]] std::vector<std::string> read_header() {
    std::vector<std::string> names;
    if (!read_record()) {
      file_.refuse(file_.line(), "the file ends before its header: check what has written it");
    }
    header_line_ = line();
    names.reserve(record_.size());
    for (std::size_t at = 0; at < record_.size(); ++at) names.emplace_back(trimmed(record_[at]));
    return names;
  }

  /// pandas and R write the labels of the rows into a first column without a name.
  [[nodiscard]] bool has_row_labels() {
    const TextFile::Position start = file_.position();
    const bool has_label = read_record() && !record_[0].empty();
    file_.seek(start);
    return has_label;
  }

  void name_columns(const std::vector<std::string>& names) {
    width_ = names.size();
    std::set<std::string_view> seen;
    for (std::size_t at = 0; at < names.size(); ++at) {
      if (names[at].empty() && (at != 0 || !has_row_labels())) {
        unnamed_.push_back(at);
      } else if (seen.insert(names[at]).second) {
        columns_.push_back({.name = names[at], .index = at});
      } else {
        file_.refuse(header_line_,
                     "two columns are named " + excerpt(names[at]) + ": " + naming_remedy);
      }
    }
  }

  void assign_types(const std::map<std::string, CellType>& types) {
    const std::vector<std::string> names = columns();
    for (const auto& [name, type] : types) {
      const auto column = find_column(names, name);
      if (!column) {
        file_.refuse(header_line_, "the header has no column " + excerpt(name) + ": correct types");
      }
      columns_[*column].type = type;
    }
  }

  /// Returns why the record does not fit the header, or an empty text.
  [[nodiscard]] std::string raggedness() const {
    const std::size_t size = record_.size();
    const bool is_short = !columns_.empty() && size <= columns_.back().index;
    const bool is_paddable = record_.is_blank_from(width_);
    if ((is_short || size > width_) && !(is_paddable && options_.ragged == Ragged::pad)) {
      const std::string header =
          options_.header ? "header" : "the header in line " + std::to_string(header_line_);
      return "the row has " + counted_cells(size) + ", but " + header + " has " +
             std::to_string(width_) + ": correct the row, or set ragged to " +
             (is_paddable ? "pad or skip" : "skip") +
             ". If the header is wrong, set skip_lines or delimiter";
    }
    for (const std::size_t at : unnamed_) {
      if (at >= size || trimmed(record_[at]).empty()) continue;
      return "cell " + std::to_string(at + 1) +
             " is filled, but its column has no name: " + naming_remedy;
    }
    return {};
  }

  [[nodiscard]] Cell cell_of(Column& column) {
    const bool is_present = column.index < record_.size();
    const std::string_view text = is_present ? record_[column.index] : "";
    if (options_.nulls && std::ranges::count(*options_.nulls, text) != 0) return {};
    if (column.type != CellType::text) return typed_cell(column, trimmed(text));
    const bool is_empty = text.empty() && !(is_present && record_.is_quoted(column.index));
    return {is_empty ? Cell::Kind::empty : Cell::Kind::text, text};
  }

  [[nodiscard]] Cell typed_cell(Column& column, std::string_view text) {
    if (text.empty()) return {};
    const auto refuse = [&](const std::string& fact) {
      file_.refuse(line(), excerpt(text) + " in the column " + excerpt(column.name) + fact);
    };
    const bool is_number = column.type == CellType::number;
    // Spreadsheets write semicolons where the comma is the decimal mark.
    if (is_number && !decimal_mark_ && dialect_.delimiter == ';' &&
        may_have_thousands_point(text)) {
      refuse(R"( may have decimals or thousands: set decimal_mark to "." or ",")");
    }
    auto converted = is_number ? number_in(text, decimal_mark_) : boolean_in(text);
    if (!converted) {
      refuse(is_number ? " is not a number: set decimal_mark, or add the text to nulls"
                       : " is not true or false: correct it, or add the text to nulls");
    }
    column.converted = std::move(converted).value_or("");
    return {is_number ? Cell::Kind::number : Cell::Kind::boolean, column.converted};
  }

  TextFile& file_;
  const CsvOptions& options_;
  Dialect dialect_;
  std::optional<char> decimal_mark_;
  std::int64_t header_line_ = 1;
  std::size_t width_ = 0;  // This counts the header's cells, also those without a name.
  std::vector<Column> columns_;
  std::vector<std::size_t> unnamed_;
  CsvRecord record_;
  std::vector<Cell> cells_;
  std::int64_t skipped_ = 0;
};

}  // namespace

std::unique_ptr<RowReader> csv_rows(TextFile& file, const CsvOptions& options) {
  return std::make_unique<CsvRows>(file, options);
}

}  // namespace rows
