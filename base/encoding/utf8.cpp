#include "base/encoding/utf8.hpp"

#include <algorithm>
#include <boost/locale/utf.hpp>
#include <cstdint>
#include <cstring>
#include <utility>

namespace stepd::text {
namespace {

std::string_view turn_at_front(std::string_view text) {
  constexpr std::pair<std::string_view, std::string_view> turns[] = {
      {"\u061c", "\\u061c"}, {"\u200e", "\\u200e"}, {"\u200f", "\\u200f"}, {"\u202a", "\\u202a"},
      {"\u202b", "\\u202b"}, {"\u202c", "\\u202c"}, {"\u202d", "\\u202d"}, {"\u202e", "\\u202e"},
      {"\u2066", "\\u2066"}, {"\u2067", "\\u2067"}, {"\u2068", "\\u2068"}, {"\u2069", "\\u2069"}};
  for (const auto& [turn, escape] : turns) {
    if (text.starts_with(turn)) return escape;
  }
  return {};
}

}  // namespace

std::size_t character_bytes(std::string_view text) {
  namespace utf = boost::locale::utf;
  auto end = text.begin();
  const utf::code_point point = utf::utf_traits<char>::decode(end, text.end());
  if (point == utf::illegal || point == utf::incomplete) return 0;
  return static_cast<std::size_t>(end - text.begin());
}

std::size_t utf8_prefix(std::string_view text) {
  std::size_t good = 0;
  while (good < text.size()) {
    constexpr std::uint64_t beyond_ascii = 0x8080'8080'8080'8080U;
    for (std::uint64_t word = 0; text.size() - good > sizeof word; good += sizeof word) {
      std::memcpy(&word, text.data() + good, sizeof word);
      if ((word & beyond_ascii) != 0) break;
    }
    const std::size_t length = character_bytes(text.substr(good));
    if (length == 0) break;
    good += length;
  }
  return good;
}

std::string readable(std::string_view text, std::size_t bytes_max) {
  std::string out;
  out.reserve(std::min(text.size(), bytes_max));
  while (!text.empty()) {
    const std::size_t length = character_bytes(text);
    const std::string_view next = length == 0 ? "\xEF\xBF\xBD" : text.substr(0, length);
    if (out.size() + next.size() > bytes_max) return out + "\xE2\x80\xA6";
    out += next;
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return out;
}

std::string_view without_mark(std::string_view text) {
  constexpr std::string_view mark = "\xef\xbb\xbf";
  return text.starts_with(mark) ? text.substr(mark.size()) : text;
}

bool is_utf16(std::string_view beginning) {
  if (beginning.starts_with("\xff\xfe") || beginning.starts_with("\xfe\xff")) return true;
  return beginning.size() > 1 && (beginning[0] == '\0') != (beginning[1] == '\0');
}

std::string without_turns(std::string_view text) {
  std::string shown;
  shown.reserve(text.size());
  while (!text.empty()) {
    const std::size_t plain = std::min(text.find_first_of("\xd8\xe2"), text.size());
    shown.append(text.substr(0, plain));
    text.remove_prefix(plain);
    if (text.empty()) break;
    const std::string_view escape = turn_at_front(text);
    shown.append(escape.empty() ? text.substr(0, 1) : escape);
    text.remove_prefix(escape.empty() ? 1 : character_bytes(text));
  }
  return shown;
}

}  // namespace stepd::text
