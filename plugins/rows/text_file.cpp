#include "plugins/rows/text_file.hpp"

#include <algorithm>
#include <array>
#include <boost/algorithm/string/case_conv.hpp>
#include <boost/locale/utf.hpp>
#include <cstring>
#include <stepd/outcome.hpp>
#include <utility>

namespace rows {
namespace {

constexpr std::size_t chunk_bytes = 65'536;

[[nodiscard]] std::size_t ascii_prefix(std::string_view bytes) {
  std::size_t at = 0;
  for (std::uint64_t word = 0; at + sizeof word <= bytes.size(); at += sizeof word) {
    std::memcpy(&word, bytes.data() + at, sizeof word);
    if ((word & 0x8080'8080'8080'8080U) != 0) break;
  }
  while (at < bytes.size() && static_cast<unsigned char>(bytes[at]) < 0x80U) ++at;
  return at;
}

/// The length of the character of UTF-8 at the start, or zero if it is invalid or incomplete.
[[nodiscard]] std::size_t sequence_length(std::string_view bytes) {
  namespace utf = boost::locale::utf;
  const char* after = bytes.data();
  const utf::code_point found = utf::utf_traits<char>::decode(after, after + bytes.size());
  return utf::is_valid_codepoint(found) ? static_cast<std::size_t>(after - bytes.data()) : 0;
}

/// The length of the prefix that can be Windows-1252. A character of UTF-8 shows that encodings are
/// mixed, and four non-ASCII bytes in a row show another script, such as Cyrillic.
[[nodiscard]] std::size_t western_prefix(std::string_view bytes) {
  const auto is_high = [](char byte) { return static_cast<unsigned char>(byte) >= 0x80U; };
  std::size_t at = ascii_prefix(bytes);
  while (at < bytes.size() && sequence_length(bytes.substr(at)) == 0 &&
         std::ranges::count_if(bytes.substr(at, 4), is_high) < 4) {
    at += 1 + ascii_prefix(bytes.substr(at + 1));
  }
  return at;
}

struct Mark {
  std::string_view bytes;
  const char* encoding;
};

constexpr auto marks = std::to_array<Mark>(
    {{"\xEF\xBB\xBF", "UTF-8"}, {"\xFF\xFE", "UTF-16LE"}, {"\xFE\xFF", "UTF-16BE"}});

/// Without a mark, UTF-16 shows in the zero bytes of its ASCII characters.
[[nodiscard]] std::string unmarked_utf16(std::string_view start) {
  std::array<std::size_t, 2> zeros{};
  for (std::size_t at = 0; at < start.size(); ++at) zeros.at(at % 2) += start[at] == 0 ? 1U : 0U;
  if (std::max(zeros[0], zeros[1]) * 8 <= start.size()) return {};
  return zeros[0] > zeros[1] ? "UTF-16BE" : "UTF-16LE";
}

[[nodiscard]] bool is_packed(std::string_view start) {
  // These begin ZIP (also xlsx and ods), gzip, xls and Parquet.
  constexpr std::array magic{"PK\x03\x04", "\x1F\x8B", "\xD0\xCF\x11\xE0", "PAR1\x15"};
  return std::ranges::any_of(magic, [start](const char* one) { return start.starts_with(one); });
}

}  // namespace

std::size_t utf8_prefix(std::string_view bytes) {
  std::size_t at = ascii_prefix(bytes);
  while (const std::size_t length = sequence_length(bytes.substr(at))) {
    at += length + ascii_prefix(bytes.substr(at + length));
  }
  return at;
}

files::Upload open_file(const files::TenantFolder& folder, const std::string& name) {
  const std::filesystem::path path = folder.path_of(name, "/file");
  std::error_code error;
  if (std::filesystem::exists(path, error) || error) return files::Upload{path};
  throw stepd::Refused{"file_not_found", "the tenant's folder has no file " + name +
                                             ": pass the path that an earlier step has written"};
}

TextFile::TextFile(stepd::Context& context, const files::TenantFolder& folder, std::string name,
                   const std::optional<std::string>& encoding)
    : context_{&context}, name_{std::move(name)}, file_{open_file(folder, name_)} {
  const std::string start = bytes_at(0);
  if (is_packed(start)) {
    refuse(1, "the file is a workbook or an archive, not text: save it as CSV, or unpack it");
  }
  std::string chosen = boost::algorithm::to_upper_copy(encoding.value_or(""));
  const auto* mark =
      std::ranges::find_if(marks, [&](const Mark& one) { return start.starts_with(one.bytes); });
  if (mark != marks.end()) {
    chosen = mark->encoding;
    at_.chunk_start = next_chunk_start_ = mark->bytes.size();
  } else if (chosen.empty() || chosen == "UTF-16") {
    const std::string wide = unmarked_utf16(start);
    if (!wide.empty()) chosen = wide;
  }
  if (chosen.empty()) return;
  at_.decoding = chosen == "UTF-8" ? Decoding::utf8 : Decoding::converted;
  if (at_.decoding == Decoding::converted) convert_from(chosen);
}

void TextFile::convert_from(const std::string& encoding) {
  // A chunk of an encoding with shift states cannot be decoded by itself.
  const bool has_states = encoding.find("2022") != encoding.npos || encoding.ends_with("UTF-7");
  if (!has_states) {
    iconv_t opened = ::iconv_open("UTF-8", encoding.c_str());
    if (reinterpret_cast<std::intptr_t>(opened) != -1) return converter_.reset(opened);
  }
  throw stepd::Refused{"bad_field", "the encoding " + encoding +
                                        " is not supported: give one such as utf-8, utf-16, "
                                        "windows-1250 or shift_jis"};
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
  next_chunk_start_ += decode(bytes_at(start));
  if (!chunk_.empty()) return;
  refuse(at_.line,
         "the text has bytes of another encoding: save the file as UTF-8, or set encoding, "
         "for example to windows-1252 (Western) or windows-1251 (Cyrillic)");
}

std::size_t TextFile::decode(std::string bytes) {
  if (at_.decoding == Decoding::ascii && ascii_prefix(bytes) == 0) {
    at_.decoding = sequence_length(bytes) != 0 ? Decoding::utf8 : Decoding::western;
  }
  if (at_.decoding == Decoding::converted) return convert(std::move(bytes));
  if (at_.decoding == Decoding::western) {
    if (!converter_) convert_from("WINDOWS-1252");
    return convert(bytes.substr(0, western_prefix(bytes)));
  }
  bytes.resize(at_.decoding == Decoding::utf8 ? utf8_prefix(bytes) : ascii_prefix(bytes));
  chunk_ = std::move(bytes);
  return chunk_.size();
}

std::size_t TextFile::convert(std::string bytes) {
  chunk_.resize(bytes.size() * 4);
  char* from = bytes.data();
  char* to = chunk_.data();
  std::size_t unread = bytes.size();
  std::size_t room = chunk_.size();
  ::iconv(converter_.get(), &from, &unread, &to, &room);
  ::iconv(converter_.get(), nullptr, nullptr, &to, &room);  // Some converters hold a letter back.
  chunk_.resize(chunk_.size() - room);
  return bytes.size() - unread;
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
