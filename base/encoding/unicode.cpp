#include "base/encoding/unicode.hpp"

#include <boost/locale/utf.hpp>
#include <iterator>

#include "base/encoding/utf8.hpp"

namespace stepd::text {

bool is_utf8(std::string_view bytes) { return utf8_prefix(bytes) == bytes.size(); }

void append_utf8(std::string& to, std::uint32_t point) {
  boost::locale::utf::utf_traits<char>::encode(point, std::back_inserter(to));
}

std::string_view whole_characters(std::string_view text, std::size_t bytes_max) {
  if (text.size() <= bytes_max) return text;
  std::size_t end = bytes_max;
  while (end > 0 && boost::locale::utf::utf_traits<char>::is_trail(text[end])) --end;
  return text.substr(0, end);
}

}  // namespace stepd::text
