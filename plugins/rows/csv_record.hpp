#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/rows/text_file.hpp"

namespace rows {

struct Dialect {
  char delimiter = ',';
  std::optional<char> quote = '"';
  bool trims = false;  // Spaces around a cell are not part of it.
};

/// Returns the text without the spaces and tabs around it.
[[nodiscard]] std::string_view trimmed(std::string_view text);

/// The cells of one row of CSV, by RFC 4180 with any line end. A quote inside an unquoted cell is
/// an ordinary character, as in Python and Excel.
class CsvRecord final {
 public:
  /// Replaces the cells with those of the file's next row. Returns false at the end of the file.
  [[nodiscard]] bool read(TextFile& file, const Dialect& dialect);

  [[nodiscard]] std::int64_t line() const { return line_; }
  [[nodiscard]] std::size_t size() const { return cells_.size(); }
  [[nodiscard]] std::string_view operator[](std::size_t at) const {
    const std::size_t start = at == 0 ? 0 : cells_[at - 1].end;
    return {text_.data() + start, cells_[at].end - start};
  }
  [[nodiscard]] bool is_quoted(std::size_t at) const { return cells_[at].is_quoted; }
  /// Whether `trims` has removed a space before the cell.
  [[nodiscard]] bool follows_space(std::size_t at) const { return cells_[at].follows_space; }
  /// Whether the cells from this one on have only white space.
  [[nodiscard]] bool is_blank_from(std::size_t first) const;
  /// Whether the row has only white space and delimiters.
  [[nodiscard]] bool is_blank() const;

 private:
  struct Extent {
    std::size_t end = 0;  // This is an offset in `text_`.
    bool is_quoted = false;
    bool follows_space = false;
  };

  void read_plain(TextFile& file, const Dialect& dialect);
  void read_quoted(TextFile& file, char quote);
  /// Appends the text before the next `stop` or line end, or before the end of the file.
  void append_until(TextFile& file, char stop);

  std::string text_;
  std::vector<Extent> cells_;
  std::int64_t line_ = 0;
};

}  // namespace rows
