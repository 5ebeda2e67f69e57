#include "plugins/files/decoding.hpp"

#include <iconv.h>

#include <array>
#include <boost/algorithm/string/case_conv.hpp>
#include <cstdint>
#include <utility>

#include "base/encoding/unicode.hpp"
#include "base/encoding/utf8.hpp"

namespace files {

Encoding encoding_of(std::string_view start, std::string_view stated) {
  constexpr auto marks = std::to_array<std::pair<std::string_view, const char*>>(
      {{"\xEF\xBB\xBF", "UTF-8"}, {"\xFF\xFE", "UTF-16LE"}, {"\xFE\xFF", "UTF-16BE"}});
  for (const auto& [mark, name] : marks) {
    if (start.starts_with(mark)) return {name, mark.size()};
  }
  return {stated.empty() ? "UTF-8" : boost::algorithm::to_upper_copy(std::string{stated})};
}

std::optional<Decoded> decode(std::string bytes, const std::string& encoding) {
  if (encoding == "UTF-8") {
    const std::size_t valid = stepd::text::utf8_prefix(bytes);
    bytes.resize(valid);
    return Decoded{std::move(bytes), valid};
  }
  // A suffix such as //IGNORE would make iconv drop characters.
  if (encoding.contains('/')) return std::nullopt;
  iconv_t converter = ::iconv_open("UTF-8", encoding.c_str());
  if (reinterpret_cast<std::intptr_t>(converter) == -1) return std::nullopt;
  std::string text(bytes.size() * 4, '\0');
  char* from = bytes.data();
  char* to = text.data();
  std::size_t unread = bytes.size();
  std::size_t room = text.size();
  ::iconv(converter, &from, &unread, &to, &room);
  ::iconv(converter, nullptr, nullptr, &to, &room);  // Some converters hold the last letter back.
  ::iconv_close(converter);
  text.resize(text.size() - room);
  // glibc passes on code points beyond Unicode.
  return stepd::text::is_utf8(text) ? Decoded{std::move(text), bytes.size() - unread} : Decoded{};
}

std::optional<std::string> whole_text(std::string_view bytes, std::string_view stated) {
  const Encoding encoding = encoding_of(bytes, stated);
  bytes.remove_prefix(encoding.mark_bytes);
  auto decoded = decode(std::string{bytes}, encoding.name);
  if (!decoded || decoded->bytes_used != bytes.size()) return std::nullopt;
  return std::move(decoded->text);
}

}  // namespace files
