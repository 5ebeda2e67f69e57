#include "plugins/rows/csv_rows.hpp"

#include <algorithm>
#include <format>
#include <map>
#include <set>
#include <stepd/outcome.hpp>

#include "plugins/rows/csv_layout.hpp"
#include "plugins/rows/formula_guard.hpp"

namespace rows {
namespace {

constexpr const char* naming_remedy =
    "set header to a list of different names, and skip_lines to the number of lines above the rows";

/// So many rows are searched for a cell under an empty name.
constexpr int searched_rows_max = 1'000;

[[nodiscard]] std::string counted_cells(std::size_t count) {
  return std::to_string(count) + (count == 1 ? " cell" : " cells");
}

class CsvRows final : public RowReader {
 public:
  CsvRows(TextFile& file, const CsvOptions& options) : file_{file}, options_{options} {
    const Layout layout = find_layout(file, options);
    dialect_ = layout.dialect;
    if (options.header && options.header->empty()) {
      throw stepd::Refused{"bad_field", "header is empty: list the names of the columns"};
    }
    name_columns(options.header ? *options.header : read_header());
    cells_.resize(names_.size());
    skipped_ = {.title_lines = layout.title_lines};
  }

  [[nodiscard]] bool next() override {
    while (read_record()) {
      if (const std::string problem = raggedness(); !problem.empty()) {
        if (options_.ragged != Ragged::skip) file_.refuse(line(), problem);
        ++skipped_.ragged_rows;
        continue;
      }
      for (std::size_t at = 0; at < indexes_.size(); ++at) cells_[at] = cell_at(indexes_[at]);
      return true;
    }
    return false;
  }
  [[nodiscard]] std::int64_t line() const override { return record_.line(); }
  [[nodiscard]] std::string json() const override { return json_of(names_, cells_); }

  [[nodiscard]] std::vector<std::string> columns() override { return names_; }
  [[nodiscard]] std::span<const Cell> cells() override { return cells_; }
  [[nodiscard]] TextFile::Position position() override { return file_.position(); }
  void seek(const TextFile::Position& position) override { file_.seek(position); }
  [[nodiscard]] Skipped skipped() const override { return skipped_; }
  [[nodiscard]] bool implies_decimal_point() const override { return dialect_.delimiter == ','; }

 private:
  [[nodiscard]] bool read_record() {
    while (record_.read(file_, dialect_)) {
      if (!record_.is_blank()) return true;
      ++skipped_.empty_rows;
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
    for (std::size_t at = 0; at < record_.size(); ++at) {
      names.emplace_back(trimmed(record_.is_quoted(at) ? unguarded(record_[at]) : record_[at]));
    }
    return names;
  }

  /// Says for each cell of the header whether one of the first rows has a text there.
  [[nodiscard]] std::vector<bool> filled_columns() {
    const TextFile::Position start = file_.position();
    std::vector<bool> is_filled(width_);
    CsvRecord record;
    for (int row = 0; row < searched_rows_max && record.read(file_, dialect_); ++row) {
      for (std::size_t at = 0; at < std::min(width_, record.size()); ++at) {
        if (!trimmed(record[at]).empty()) is_filled[at] = true;
      }
    }
    file_.seek(start);
    return is_filled;
  }

  /// A delimiter at the end of each line makes no column. pandas and R write the labels of the rows
  /// into a first column without a name, which keeps that name.
  void name_columns(const std::vector<std::string>& names) {
    width_ = names.size();
    const std::vector<bool> is_filled =
        std::ranges::contains(names, "") ? filled_columns() : std::vector<bool>{};
    const std::set<std::string> stated{names.begin(), names.end()};
    std::map<std::string, std::size_t> counts;
    for (std::size_t at = 0; at < width_; ++at) {
      if (names[at].empty() && !is_filled[at]) {
        unnamed_.push_back(at);
        continue;
      }
      const std::size_t count = ++counts[names[at]];
      std::string name = names[at];
      if (name.empty() ? at != 0 : count > 1) {
        name = name.empty() ? std::format("column_{}", at + 1) : std::format("{}_{}", name, count);
        while (stated.contains(name)) name += '_';
      }
      names_.push_back(std::move(name));
      indexes_.push_back(at);
    }
  }

  /// Returns why the record does not fit the header, or an empty text.
  [[nodiscard]] std::string raggedness() const {
    const std::size_t size = record_.size();
    const bool is_short = !indexes_.empty() && size <= indexes_.back();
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

  [[nodiscard]] Cell cell_at(std::size_t index) const {
    const bool is_present = index < record_.size();
    std::string_view text = is_present ? record_[index] : "";
    const bool is_quoted = is_present && record_.is_quoted(index);
    if (is_quoted && text.starts_with('\'')) {
      if (text == null_row_guard && index == 0 && record_.is_blank_from(1))
        return {Cell::Kind::empty};
      text = unguarded(text);
    }
    if (options_.nulls && std::ranges::count(*options_.nulls, text) != 0) return {};
    return {text.empty() && !is_quoted ? Cell::Kind::empty : Cell::Kind::text, text};
  }

  TextFile& file_;
  const CsvOptions& options_;
  Dialect dialect_;
  std::int64_t header_line_ = 1;
  std::size_t width_ = 0;  // This counts the header's cells, also those without a name.
  std::vector<std::string> names_;
  std::vector<std::size_t> indexes_;  // Each column has its cell at this place of a record.
  std::vector<std::size_t> unnamed_;
  CsvRecord record_;
  std::vector<Cell> cells_;
  Skipped skipped_;
};

}  // namespace

std::unique_ptr<RowReader> csv_rows(TextFile& file, const CsvOptions& options) {
  return std::make_unique<CsvRows>(file, options);
}

}  // namespace rows
