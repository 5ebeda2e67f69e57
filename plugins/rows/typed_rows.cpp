#include "plugins/rows/typed_rows.hpp"

#include <algorithm>
#include <array>
#include <bitset>
#include <limits>
#include <utility>

#include "plugins/rows/cell_types.hpp"
#include "plugins/rows/csv_record.hpp"
#include "plugins/rows/date_cells.hpp"

namespace rows {
namespace {

/// A type has two spellings: a decimal point and a comma, or the day first and the month first.
using Spellings = std::bitset<2>;
constexpr Spellings first_spelling{0b01};
constexpr Spellings second_spelling{0b10};

constexpr std::int64_t sampled_rows_max = 1'000;

/// A cell's value in each spelling.
struct Readings {
  std::array<std::optional<std::string>, 2> values;

  Readings(CellType type, std::string_view text) {
    if (type == CellType::number) values = {number_in(text, '.'), number_in(text, ',')};
    if (type == CellType::boolean) values = {boolean_in(text), boolean_in(text)};
    if (type == CellType::date) {
      values = {date_in(text, DateOrder::day_first), date_in(text, DateOrder::month_first)};
    }
  }
  [[nodiscard]] Spellings fitting() const {
    return Spellings{}.set(0, values[0].has_value()).set(1, values[1].has_value());
  }
};

/// Says where the decimal point of a number as JSON spells it is, or returns nothing. Without a
/// point, the place is the text's end.
[[nodiscard]] std::optional<std::size_t> point_in_plain_number(std::string_view text) {
  const std::size_t start = text.starts_with('-') ? 1 : 0;
  std::size_t point = text.size();
  for (std::size_t at = start; at < text.size(); ++at) {
    if (text[at] >= '0' && text[at] <= '9') continue;
    if (text[at] != '.' || point != text.size()) return std::nullopt;
    point = at;
  }
  const bool is_plain =
      point > start && point + 1 != text.size() && (text[start] != '0' || point == start + 1);
  return is_plain ? std::optional{point} : std::nullopt;
}

class TypedRows final : public RowReader {
 public:
  TypedRows(const TextFile& file, const Options& options, std::unique_ptr<RowReader> reader,
            std::vector<std::string> names, std::span<const TypedColumn> columns)
      : file_{file},
        options_{options},
        reader_{std::move(reader)},
        names_{std::move(names)},
        cells_(names_.size() + columns.size()) {
    for (const TypedColumn& typed : columns) {
      Column& column = columns_.emplace_back(typed);
      if (typed.type == CellType::number && options.decimal_mark) {
        column.possible = options.decimal_mark == "." ? first_spelling : second_spelling;
      } else if (typed.type == CellType::date && options.date_order) {
        column.possible =
            options.date_order == DateOrder::day_first ? first_spelling : second_spelling;
      }
      column.is_sampled = !column.possible.all();
    }
  }

  [[nodiscard]] bool next() override {
    if (!reader_->next()) return false;
    const std::span<const Cell> given = reader_->cells();
    std::ranges::copy(given, cells_.begin());
    for (Column& column : columns_) {
      Cell& cell = cells_[column.target] = given[column.index];
      if (cell.kind == Cell::Kind::empty) cell = {};
      if (cell.kind == Cell::Kind::text && !is_converted(column, cell)) convert(column, cell);
    }
    return true;
  }
  [[nodiscard]] std::int64_t line() const override { return reader_->line(); }
  [[nodiscard]] std::string json() const override { return json_of(names_, cells_); }
  [[nodiscard]] std::vector<std::string> columns() override { return names_; }
  [[nodiscard]] std::span<const Cell> cells() override { return cells_; }
  [[nodiscard]] TextFile::Position position() override { return reader_->position(); }
  void seek(const TextFile::Position& position) override { reader_->seek(position); }
  [[nodiscard]] bool is_json() const override { return reader_->is_json(); }
  [[nodiscard]] Skipped skipped() const override { return reader_->skipped(); }
  [[nodiscard]] bool implies_decimal_point() const override {
    return reader_->implies_decimal_point();
  }

 private:
  struct Column : TypedColumn {
    Spellings possible = first_spelling | second_spelling;
    bool is_sampled = false;  // The first rows have been searched for its spelling.
    std::string converted{};  // The current row's value is kept here.
  };

  /// Takes the usual spellings without a copy.
  [[nodiscard]] bool is_converted(Column& column, Cell& cell) const {
    const std::string_view text = cell.text;
    if (column.type == CellType::date) {
      const bool is_iso = text.size() >= 10 && text[4] == '-' && text[7] == '-';
      if (!is_iso || column.misfit == TypedColumn::Misfit::refused) return false;
      const auto is_between = [text](std::size_t at, std::string_view highest) {
        return text.substr(at, 2) >= "01" && text.substr(at, 2) <= highest;
      };
      return column.misfit == TypedColumn::Misfit::passed_on ||
             (is_between(5, "12") && is_between(8, "28"));
    }
    const auto point = column.type == CellType::number ? point_in_plain_number(text) : std::nullopt;
    if (!point) return false;
    if (*point != text.size()) {
      if (!column.possible[0] || (*point + 4 == text.size() && column.possible[1])) return false;
      column.possible = first_spelling;
    }
    cell.kind = Cell::Kind::number;
    return true;
  }

  void convert(Column& column, Cell& cell) {
    const std::string_view text = trimmed(cell.text);
    if (text.empty()) {
      if (column.misfit == TypedColumn::Misfit::refused) cell = {};
      return;
    }
    Readings readings{column.type, text};
    if (readings.fitting().none()) return check_misfit(column, text);
    if (column.type == CellType::date && !options_.date_order && has_short_year(text)) {
      refuse(column, text, " has a year of two digits: write four, or set date_order");
    }
    column.possible &= readings.fitting();
    const bool is_ambiguous = readings.fitting().all() && readings.values[0] != readings.values[1];
    if (is_ambiguous) settle(column, text);
    const bool is_number = column.type == CellType::number;
    if (column.possible.none()) {
      refuse(column, text,
             is_number
                 ? " has another decimal mark than the column: correct it, or set decimal_mark"
                 : " has another order of day and month than the column: correct it, or set "
                   "date_order");
    }
    if (is_ambiguous && column.possible.all()) {
      refuse(
          column, text,
          is_number
              ? R"( may have decimals or thousands: set decimal_mark to "." or ",")"
              : " may begin with the day or the month: set date_order to day_first or month_first");
    }
    column.converted = std::move(readings.values.at(column.possible[0] ? 0 : 1)).value_or("");
    cell = {column.type == CellType::number    ? Cell::Kind::number
            : column.type == CellType::boolean ? Cell::Kind::boolean
                                               : Cell::Kind::text,
            column.converted};
  }

  /// Decides the spelling for a cell that has two readings. A point between commas is a decimal
  /// point, and a date with dots begins with the day, unless the first rows show otherwise. Any
  /// page then gets the same answer without reading the whole file.
  void settle(Column& column, std::string_view text) const {
    const bool is_implied = column.type == CellType::number
                                ? text.contains('.') && !column.is_whole && implies_decimal_point()
                                : text.substr(0, 3).contains('.');
    if (is_implied && !std::exchange(column.is_sampled, true)) {
      const Spellings shown = spelling_in(column, sampled_rows_max);
      column.possible &= shown.all() ? first_spelling : shown;
    } else if (column.possible.all()) {
      column.possible = spelling_in(column, std::numeric_limits<std::int64_t>::max());
    }
  }

  /// Reads the column from its first row, until a cell fits only one spelling.
  [[nodiscard]] Spellings spelling_in(const Column& column, std::int64_t rows) const {
    TextFile file = file_.from_start();
    const auto reader = open_plain_rows(file, options_);
    static_cast<void>(reader->columns());
    while (rows-- > 0 && reader->next()) {
      const Cell& cell = reader->cells()[column.index];
      if (cell.kind != Cell::Kind::text) continue;
      const Spellings fitting = Readings{column.type, trimmed(cell.text)}.fitting();
      if (fitting.count() == 1) return fitting;
    }
    return first_spelling | second_spelling;
  }

  void check_misfit(const Column& column, std::string_view text) const {
    using enum TypedColumn::Misfit;
    if (column.misfit == passed_on) return;
    // Five digits are a spreadsheet's count of days, and no Unix time or Julian day of today.
    const auto digits = point_in_plain_number(text);
    const bool is_serial = column.type == CellType::date && digits == 5;
    if (column.misfit == refused_unless_number && digits && !is_serial) return;
    const char* const fact = column.type == CellType::number    ? " is not a number"
                             : column.type == CellType::boolean ? " is not true or false"
                                                                : " is not a date";
    refuse(
        column, text,
        std::string{fact} + ": correct it, add it to nulls, or state the column as text in types");
  }

  [[noreturn]] void refuse(const Column& column, std::string_view text,
                           const std::string& fact) const {
    file_.refuse(line(), excerpt(text) + " in the column " + excerpt(names_[column.index]) + fact);
  }

  const TextFile& file_;
  const Options& options_;
  std::unique_ptr<RowReader> reader_;
  std::vector<std::string> names_;
  std::vector<Column> columns_;
  std::vector<Cell> cells_;
};

}  // namespace

std::unique_ptr<RowReader> typed_rows(const TextFile& file, const Options& options,
                                      std::unique_ptr<RowReader> reader,
                                      std::vector<std::string> names,
                                      std::span<const TypedColumn> columns) {
  if (columns.empty()) return reader;
  return std::make_unique<TypedRows>(file, options, std::move(reader), std::move(names), columns);
}

}  // namespace rows
