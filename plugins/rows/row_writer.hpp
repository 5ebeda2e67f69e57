#pragma once

#include <boost/describe.hpp>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <stepd/plugin.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/databases/connection.hpp"
#include "plugins/files/files.hpp"

namespace databases {

/// `csv` follows RFC 4180, and `raw_csv` is the same without the guard against formulas.
enum class RowFormat : std::uint8_t { csv, raw_csv, jsonl };
BOOST_DESCRIBE_ENUM(RowFormat, csv, raw_csv, jsonl)

/// Writes a query's rows into a file that appears whole or not at all. Its functions throw
/// files::FileError, SqlError and stepd::Refused, and end if the call is asked to stop. One thread.
class RowFile final : public RowSink {
 public:
  RowFile(stepd::Context& context, std::filesystem::path path, RowFormat format,
          std::size_t bytes_max);

  /// Excel reads CSV as UTF-8 only after this mark. Call it before anything else.
  void add_byte_order_mark() { buffer_ += "\xEF\xBB\xBF"; }
  void set_columns(const std::vector<std::string_view>& names) override;
  void add(const boost::json::value& cell) override;
  void commit();

  [[nodiscard]] std::int64_t rows() const { return rows_; }
  [[nodiscard]] std::int64_t bytes() const { return static_cast<std::int64_t>(file_.size()); }

 private:
  void add_csv_text(std::string_view text);
  void flush();

  stepd::Context& context_;
  files::Download file_;
  RowFormat format_;
  std::vector<std::string> columns_;  // These are the names as JSON strings.
  std::size_t next_column_ = 0;
  std::int64_t rows_ = 0;
  std::string buffer_;
};

}  // namespace databases
