#include "plugins/rows/row_writer.hpp"

#include <algorithm>
#include <boost/algorithm/string/predicate.hpp>
#include <stepd/json_text.hpp>
#include <stepd/outcome.hpp>

#include "plugins/rows/formula_guard.hpp"

namespace rows {
namespace {

constexpr std::size_t buffered_bytes_max = 65'536;

/// Databases return a decimal as text.
[[nodiscard]] bool is_negative_decimal(std::string_view text) {
  return text.size() > 1 && text.front() == '-' && std::ranges::count(text, '.') <= 1 &&
         text.find_first_not_of("0123456789.", 1) == text.npos;
}

[[nodiscard]] RowFormat format_by_name(std::string_view file) {
  const auto ends_with = [&](const char* end) { return boost::algorithm::iends_with(file, end); };
  if (ends_with(".jsonl") || ends_with(".ndjson")) return RowFormat::jsonl;
  for (const char* end :
       {".json", ".tsv", ".xlsx", ".xls", ".ods", ".parquet", ".xml", ".gz", ".zip"}) {
    if (!ends_with(end)) continue;
    throw stepd::Refused{"bad_field", std::string{"/file: the step cannot write the format "} +
                                          end +
                                          ": end the name with .csv or .jsonl, or set format"};
  }
  return RowFormat::csv;
}

}  // namespace

RowWriter::RowWriter(stepd::Context& context, const files::TenantFolder& folder,
                     const Destination& destination, std::optional<std::int64_t> bytes_max)
    : context_{context},
      name_{destination.file},
      format_{destination.format ? *destination.format : format_by_name(name_)},
      file_{folder.place_of(name_, "/file"),
            static_cast<std::size_t>(bytes_max.value_or(files::default_file_bytes_max))} {
  if (!destination.has_byte_order_mark) return;
  if (format_ == RowFormat::jsonl) {
    throw stepd::Refused{"bad_field", "/byte_order_mark: applies only to a CSV file: remove it"};
  }
  buffer_ = "\xEF\xBB\xBF";  // Excel reads CSV as UTF-8 only after this mark.
}

void RowWriter::set_columns(const std::vector<std::string_view>& names) {
  for (const std::string_view name : names) {
    stepd::detail::append_string(columns_.emplace_back(), name);
    if (format_ == RowFormat::jsonl) continue;
    append_csv_text(name);
    buffer_ += columns_.size() == names.size() ? "\r\n" : ",";
  }
}

void RowWriter::add_text(std::string_view text) {
  begin_cell();
  if (format_ == RowFormat::jsonl) {
    stepd::detail::append_string(buffer_, text);
  } else {
    append_csv_text(text);
  }
  end_cell();
}

void RowWriter::add_json(std::string_view json) {
  begin_cell();
  if (format_ != RowFormat::jsonl && (json.starts_with('{') || json.starts_with('['))) {
    append_csv_text(json);
  } else if (format_ == RowFormat::jsonl || json != "null") {
    buffer_ += json;
  }
  end_cell();
}

void RowWriter::add_line(std::string_view json) {
  buffer_ += json;
  end_row("\n");
}

void RowWriter::begin_cell() {
  if (next_column_ == 0) row_start_ = buffer_.size();
  if (next_column_ != 0) buffer_ += ',';
  if (format_ != RowFormat::jsonl) return;
  buffer_.append(next_column_ == 0 ? "{" : "").append(columns_.at(next_column_)).append(":");
}

void RowWriter::end_cell() {
  if (++next_column_ < columns_.size()) return;
  next_column_ = 0;
  const bool has_only_commas = buffer_.size() - row_start_ == columns_.size() - 1;
  if (has_only_commas && format_ == RowFormat::csv) {
    buffer_.insert(row_start_, std::string{'"'}.append(null_row_guard) + '"');
  }
  end_row(format_ == RowFormat::jsonl ? "}\n" : "\r\n");
}

void RowWriter::end_row(std::string_view line_end) {
  buffer_ += line_end;
  ++rows_;
  if (buffer_.size() >= buffered_bytes_max) flush();
}

/// An empty text is quoted, which tells it from NULL, and so is one that begins with a space. Any
/// usual delimiter is quoted, because a reader may split the text there.
void RowWriter::append_csv_text(std::string_view text) {
  const bool is_guarded =
      format_ == RowFormat::csv && begins_like_formula(text) && !is_negative_decimal(text);
  if (!is_guarded && !text.empty() && text.front() != ' ' &&
      text.find_first_of(",;|\t\"\r\n") == text.npos) {
    buffer_ += text;
    return;
  }
  buffer_ += is_guarded ? "\"'" : "\"";
  for (const char byte : text) buffer_.append(byte == '"' ? 2 : 1, byte);
  buffer_ += '"';
}

void RowWriter::flush() {
  context_.throw_if_stop_requested();
  if (!file_.append(buffer_)) {
    throw stepd::Refused{"file_too_large",
                         "/file: the rows exceed the plugin's file_bytes_max of " +
                             std::to_string(file_.bytes_max()) +
                             ": write fewer, or raise that limit"};
  }
  buffer_.clear();
}

WrittenFile RowWriter::commit() {
  flush();
  file_.commit();
  return {name_, static_cast<std::int64_t>(file_.size()), rows_};
}

}  // namespace rows
