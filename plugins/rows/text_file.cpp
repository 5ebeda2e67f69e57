#include "plugins/rows/text_file.hpp"

#include <algorithm>
#include <array>
#include <stepd/json_text.hpp>
#include <stepd/outcome.hpp>
#include <utility>

#include "base/encoding/utf8.hpp"

namespace rows {
namespace {

constexpr std::size_t chunk_bytes = 65'536;

[[nodiscard]] bool is_packed(std::string_view start) {
  // These begin ZIP (also xlsx and ods), gzip, xls and Parquet.
  constexpr std::array magic{"PK\x03\x04", "\x1F\x8B", "\xD0\xCF\x11\xE0", "PAR1\x15"};
  return std::ranges::any_of(magic, [start](const char* one) { return start.starts_with(one); });
}

}  // namespace

std::string excerpt(std::string_view text) {
  const std::string_view start = text.substr(0, stepd::text::utf8_prefix(text.substr(0, 60)));
  std::string quoted;
  stepd::detail::append_string(quoted, std::string{start} + (start == text ? "" : "…"));
  return quoted;
}

TextFile::TextFile(stepd::Context& context, const files::TenantFolder& folder, std::string name,
                   const std::optional<std::string>& encoding)
    : context_{&context}, name_{std::move(name)}, file_{folder.open_existing(name_)} {
  const std::string start = bytes_at(0);
  if (is_packed(start)) {
    refuse(1,
           "the file is a workbook or an archive, not text: save it as CSV, or use archive.unpack");
  }
  encoding_ = files::encoding_of(start, encoding.value_or(""));
  // A chunk of an encoding with shift states cannot be decoded by itself.
  if (encoding_.name.contains("2022") || encoding_.name.ends_with("UTF-7") ||
      !files::decode("", encoding_.name)) {
    throw stepd::Refused{"bad_field", "the encoding " + encoding_.name +
                                          " is not supported: give one such as utf-8, utf-16le, "
                                          "windows-1250 or shift_jis"};
  }
  read_chunk(encoding_.mark_bytes);
  if (std::string_view{chunk_}.substr(0, 4).contains('\0')) {
    refuse(1,
           "the text has zero bytes: save the file as UTF-8, or set encoding, for example to "
           "utf-16le");
  }
}

TextFile TextFile::from_start() const {
  TextFile copy = *this;
  copy.seek({.chunk_start = encoding_.mark_bytes});
  return copy;
}

std::string TextFile::bytes_at(std::size_t offset) const {
  std::string bytes(std::min(chunk_bytes, file_.size() - offset), '\0');
  for (std::size_t count = 0; count < bytes.size();) {
    count += file_.read(offset + count, std::span{bytes}.subspan(count));
  }
  return bytes;
}

/// A chunk ends before bytes that cannot be decoded. So the error comes once the reader has reached
/// them, and has their line.
void TextFile::read_chunk(std::size_t start) {
  context_->throw_if_stop_requested();
  at_.chunk_start = next_chunk_start_ = start;
  at_.in_chunk = 0;
  chunk_.clear();
  if (start == file_.size()) return;
  files::Decoded decoded =
      files::decode(bytes_at(start), encoding_.name).value_or(files::Decoded{});
  next_chunk_start_ += decoded.bytes_used;
  chunk_ = std::move(decoded.text);
  if (!chunk_.empty()) return;
  refuse(at_.line, "the text is not " + encoding_.name +
                       ": save the file as UTF-8, or set encoding, for example to windows-1252 "
                       "(Western), windows-1250 (Central European) or shift_jis");
}

std::string_view TextFile::take_line_end() {
  const bool has_return = take('\r');
  if (!has_return && !take('\n')) return {};
  ++at_.line;
  if (!has_return) return "\n";
  return take('\n') ? "\r\n" : "\r";
}

void TextFile::skip_line() {
  while (peek() != end && take_line_end().empty()) skip(1);
}

void TextFile::seek(const Position& position) {
  const bool is_loaded = position.chunk_start == at_.chunk_start && !chunk_.empty();
  if (!is_loaded) {
    at_ = position;
    read_chunk(position.chunk_start);
  }
  at_.in_chunk = position.in_chunk;
  at_.line = position.line;
}

std::string TextFile::place(std::int64_t line) const {
  return name_ + ", line " + std::to_string(line);
}

void TextFile::refuse(std::int64_t line, const std::string& fact_and_remedy) const {
  throw stepd::Refused{"bad_file", place(line) + ": " + fact_and_remedy};
}

}  // namespace rows
