#include "plugins/databases/row_file.hpp"

#include <algorithm>
#include <stepd/json_writer.hpp>
#include <utility>

#include "plugins/rows/text_file.hpp"

namespace databases {
namespace {

constexpr std::size_t buffered_bytes_max = 65'536;

/// Databases return a decimal as text.
[[nodiscard]] bool is_negative_decimal(std::string_view text) {
  return text.size() > 1 && text.front() == '-' && std::ranges::count(text, '.') <= 1 &&
         text.find_first_not_of("0123456789.", 1) == text.npos;
}

/// A spreadsheet may evaluate a cell with one of these beginnings (OWASP, "CSV Injection").
[[nodiscard]] bool may_be_formula(std::string_view text) {
  return text.find_first_of("=+-@\t\r\n") == 0 && !is_negative_decimal(text);
}

}  // namespace

RowFile::RowFile(stepd::Context& context, std::filesystem::path path, RowFormat format,
                 std::size_t bytes_max)
    : context_{context}, file_{std::move(path), bytes_max}, format_{format} {}

void RowFile::set_columns(const std::vector<std::string_view>& names) {
  if (!columns_.empty()) {
    throw SqlError{Trouble::refused, "it has several results, and a file takes only one"};
  }
  for (const std::string_view name : names) {
    columns_.push_back(stepd::json_text(boost::json::value(name)));
    if (format_ == RowFormat::jsonl) continue;
    add_csv_text(name);
    buffer_ += columns_.size() == names.size() ? "\r\n" : ",";
  }
}

void RowFile::add(const boost::json::value& cell) {
  const std::string& column = columns_.at(next_column_);
  if (cell.is_string() && rows::utf8_prefix(cell.get_string()) != cell.get_string().size()) {
    throw SqlError{Trouble::refused, "the column " + column + " of row " +
                                         std::to_string(rows_ + 1) +
                                         " has bytes that are not UTF-8: select it as hexadecimal"};
  }
  const bool is_json = format_ == RowFormat::jsonl;
  if (next_column_ != 0) buffer_ += ',';
  if (is_json) buffer_.append(next_column_ == 0 ? "{" : "").append(column).append(":");
  if (!is_json && cell.is_string()) {
    add_csv_text(cell.get_string());
  } else if (is_json || !cell.is_null()) {
    buffer_ += stepd::json_text(cell);
  }
  if (++next_column_ < columns_.size()) return;
  buffer_ += is_json ? "}\n" : "\r\n";
  next_column_ = 0;
  ++rows_;
  if (buffer_.size() >= buffered_bytes_max) flush();
}

/// An empty text is quoted, which tells it from NULL. A semicolon or a tab is quoted too, because
/// spreadsheets may take it for the separator, and the rest of the text for a formula.
void RowFile::add_csv_text(std::string_view text) {
  const bool is_guarded = format_ == RowFormat::csv && may_be_formula(text);
  if (!is_guarded && !text.empty() && text.find_first_of(",;\t\"\r\n") == text.npos) {
    buffer_ += text;
    return;
  }
  buffer_ += is_guarded ? "\"'" : "\"";
  for (const char byte : text) buffer_.append(byte == '"' ? 2 : 1, byte);
  buffer_ += '"';
}

void RowFile::flush() {
  context_.throw_if_stop_requested();
  if (!file_.append(buffer_)) {
    throw stepd::Refused{"file_too_large",
                         "/file: the rows exceed the plugin's file_bytes_max of " +
                             std::to_string(file_.bytes_max()) +
                             ": select less, or raise that limit"};
  }
  buffer_.clear();
}

void RowFile::commit() {
  flush();
  file_.commit();
}

}  // namespace databases
