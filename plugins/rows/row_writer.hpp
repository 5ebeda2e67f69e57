#pragma once

#include <boost/describe.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stepd/context.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/files/files.hpp"

namespace rows {

/// `csv` follows RFC 4180, and `raw_csv` is the same without the guard against formulas.
enum class RowFormat : std::uint8_t { csv, raw_csv, jsonl };
BOOST_DESCRIBE_ENUM(RowFormat, csv, raw_csv, jsonl)

/// The arguments that say which file to write, and how.
struct Destination {
  std::string file;
  std::optional<RowFormat> format{};  // The default depends on the file's name.
  bool has_byte_order_mark = false;
};

struct WrittenFile {
  std::string path;
  std::int64_t bytes = 0;
  std::int64_t rows = 0;
};
BOOST_DESCRIBE_STRUCT(WrittenFile, (), (path, bytes, rows))

/// Writes rows into a file that appears whole or not at all. Its functions throw files::FileError
/// and stepd::Refused, and end if the call is asked to stop. One thread.
class RowWriter final {
 public:
  RowWriter(stepd::Context& context, const files::TenantFolder& folder,
            const Destination& destination, std::optional<std::int64_t> bytes_max);

  [[nodiscard]] RowFormat format() const { return format_; }
  /// Call it once, before the cells.
  void set_columns(const std::vector<std::string_view>& names);
  /// These functions add the next cell, row by row. A text is UTF-8, and JSON is no string.
  void add_text(std::string_view text);
  void add_json(std::string_view json);
  /// Adds a whole row to JSON lines, which need no columns for that.
  void add_line(std::string_view json);
  [[nodiscard]] WrittenFile commit();

 private:
  void begin_cell();
  void end_cell();
  void end_row(std::string_view line_end);
  void append_csv_text(std::string_view text);
  void flush();

  stepd::Context& context_;
  std::string name_;
  RowFormat format_;
  files::Download file_;
  std::vector<std::string> columns_;  // These are the names as JSON strings.
  std::size_t next_column_ = 0;
  std::size_t row_start_ = 0;  // This is an offset in the buffer.
  std::int64_t rows_ = 0;
  std::string buffer_;
};

}  // namespace rows
