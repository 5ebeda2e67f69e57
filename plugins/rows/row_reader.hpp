#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/rows/options.hpp"
#include "plugins/rows/text_file.hpp"

namespace rows {

struct Cell {
  /// An `empty` cell of CSV has no text and no quotes. It is "" in JSON, and NULL in a table.
  enum class Kind : std::uint8_t { null, empty, text, number, boolean };
  Kind kind = Kind::null;
  std::string_view text{};  // Numbers and booleans are spelled as in JSON.
};

/// Counts what a reader has left out.
struct Skipped {
  std::int64_t title_lines = 0;
  std::int64_t empty_rows = 0;
  std::int64_t ragged_rows = 0;
};

/// Reads a file's rows in order. Its functions throw what those of TextFile throw. One thread.
class RowReader {
 public:
  virtual ~RowReader() = default;

  /// Goes to the next row. After it has returned false, only `seek` lets it go on.
  [[nodiscard]] virtual bool next() = 0;
  /// The line in which the current row begins.
  [[nodiscard]] virtual std::int64_t line() const = 0;
  [[nodiscard]] virtual std::string json() const = 0;

  /// The names of the columns. Call it before the first row, because JSON is read whole for it.
  [[nodiscard]] virtual std::vector<std::string> columns() = 0;
  /// The current row has a cell for each of the `columns`. They are valid until the next row.
  [[nodiscard]] virtual std::span<const Cell> cells() = 0;

  /// The place of the next row, for any reader with the same file and options.
  [[nodiscard]] virtual TextFile::Position position() = 0;
  virtual void seek(const TextFile::Position& position) = 0;

  [[nodiscard]] virtual Skipped skipped() const { return {}; }
  /// JSON tells strings from other values, and may leave out a column without values.
  [[nodiscard]] virtual bool is_json() const { return false; }
  /// Whether `1.200` has a decimal point unless other cells show otherwise, as it has in JSON and
  /// between commas.
  [[nodiscard]] virtual bool implies_decimal_point() const { return true; }
};

/// Returns the reader for the file's format, which borrows both arguments.
[[nodiscard]] std::unique_ptr<RowReader> open_rows(TextFile& file, const Options& options);
/// The same without the conversions of `types`.
[[nodiscard]] std::unique_ptr<RowReader> open_plain_rows(TextFile& file, const Options& options);

/// Returns the row as a JSON object.
[[nodiscard]] std::string json_of(std::span<const std::string> columns,
                                  std::span<const Cell> cells);

/// Returns the index of the name, or else of one that differs only in the case of ASCII letters.
[[nodiscard]] std::optional<std::size_t> find_column(const std::vector<std::string>& names,
                                                     const std::string& wanted);

/// Writes into the job's log what a reader has left out, if anything.
void log_skipped(stepd::Context& context, const TextFile& file, const Skipped& skipped);

}  // namespace rows
