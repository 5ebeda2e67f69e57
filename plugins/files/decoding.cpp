#include "plugins/files/decoding.hpp"

#include <iconv.h>

#include <array>
#include <boost/algorithm/string/case_conv.hpp>
#include <boost/locale/utf.hpp>
#include <cstdint>
#include <cstring>
#include <utility>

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
    const std::size_t valid = utf8_prefix(bytes);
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
  return is_utf8(text) ? Decoded{std::move(text), bytes.size() - unread} : Decoded{};
}

std::optional<std::string> whole_text(std::string_view bytes, std::string_view stated) {
  const Encoding encoding = encoding_of(bytes, stated);
  bytes.remove_prefix(encoding.mark_bytes);
  auto decoded = decode(std::string{bytes}, encoding.name);
  if (!decoded || decoded->bytes_used != bytes.size()) return std::nullopt;
  return std::move(decoded->text);
}

std::size_t utf8_prefix(std::string_view bytes) {
  namespace utf = boost::locale::utf;
  const char* at = bytes.data();
  const char* const end = at + bytes.size();
  while (at != end) {
    // Most text is ASCII, of which eight bytes are checked at once.
    if (std::uint64_t word = 0; end - at >= 8) {
      std::memcpy(&word, at, sizeof word);
      if ((word & 0x8080'8080'8080'8080U) == 0) {
        at += sizeof word;
        continue;
      }
    }
    const char* next = at;
    if (!utf::is_valid_codepoint(utf::utf_traits<char>::decode(next, end))) break;
    at = next;
  }
  return static_cast<std::size_t>(at - bytes.data());
}

}  // namespace files
