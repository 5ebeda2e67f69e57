#include "base/json/json_cursor.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <cstring>

#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/unicode.hpp"
#include "base/json/json_pointer.hpp"

namespace stepd::text {
namespace {

// The scanners see every byte of every job, several times. They take the first letter of a token
// and the end of the text, and return the end of the token.

[[gnu::always_inline]] inline bool is_blank(char letter) {
  return letter <= ' ' && (letter == ' ' || letter == '\n' || letter == '\t' || letter == '\r');
}

[[gnu::always_inline]] inline const char* end_of_blanks(const char* at, const char* end) {
  while (at != end && is_blank(*at)) ++at;
  return at;
}

/// A quote ends the string unless an odd number of backslashes precedes it.
[[gnu::always_inline]] inline const char* end_of_string(const char* first, const char* end) {
  for (const char* quote = first; quote != end;) {
    ++quote;
    quote =
        static_cast<const char*>(std::memchr(quote, '"', static_cast<std::size_t>(end - quote)));
    if (quote == nullptr) break;
    const char* before = quote - 1;
    if (*before != '\\') return quote + 1;
    while (before != first && *before == '\\') --before;
    if ((quote - before) % 2 != 0) return quote + 1;
  }
  return end;
}

const char* end_of_nested(const char* at, const char* end) {
  std::size_t depth = 0;
  while (at != end) {
    const char letter = *at;
    at = letter == '"' ? end_of_string(at, end) : at + 1;
    if (letter < '[') continue;
    if (letter == '{' || letter == '[') {
      ++depth;
    } else if ((letter == '}' || letter == ']') && --depth == 0) {
      break;
    }
  }
  return at;
}

/// It passes at least one letter, so that a walk over invalid text ends.
[[gnu::always_inline]] inline const char* end_of_value(const char* at, const char* end) {
  if (at == end) return end;
  if (*at == '"') return end_of_string(at, end);
  if (*at == '{' || *at == '[') return end_of_nested(at, end);
  ++at;
  while (at != end && *at != ',' && *at != '}' && *at != ']' && !is_blank(*at)) ++at;
  return at;
}

/// Passes one colon, comma or bracket, with the blanks on both sides.
[[gnu::always_inline]] inline const char* end_of_separator(const char* at, const char* end) {
  at = end_of_blanks(at, end);
  return at == end ? end : end_of_blanks(at + 1, end);
}

/// Returns the first character that a JSON string must escape.
const char* end_of_unescaped(const char* at, const char* end) {
  static constexpr auto needs_escape = [] {
    std::array<bool, 256> table{};
    std::fill_n(table.begin(), 0x20, true);
    table['"'] = table['\\'] = true;
    return table;
  }();
  return std::find_if(at, end,
                      [](char letter) { return needs_escape[static_cast<unsigned char>(letter)]; });
}

/// Most keys are told from the name by their first letter.
std::string_view field_in(const char* at, const char* end, std::string_view name) {
  const char initial = name.empty() ? '"' : name.front();
  for (at = end_of_separator(at, end); end - at > 1 && *at == '"';) {
    const char* const key = at;
    const char* const key_end = end_of_string(key, end);
    const char* const value = end_of_separator(key_end, end);
    at = end_of_value(value, end);
    if ((key[1] == initial || key[1] == '\\') && stands_for({key, key_end}, name))
      return {value, at};
    at = end_of_blanks(at, end);
    if (at == end || *at != ',') break;
    at = end_of_blanks(at + 1, end);
  }
  return {};
}

/// The four digits of a \u escape.
std::uint32_t unit_at(std::string_view text, std::size_t place) {
  std::uint32_t unit = 0;
  if (place + 4 <= text.size()) {
    std::from_chars(text.data() + place, text.data() + place + 4, unit, 16);
  }
  return unit;
}

/// What follows a backslash at `place`; the number of letters it takes up.
std::size_t append_escape(std::string& to, std::string_view text, std::size_t place) {
  constexpr std::string_view letters = "bfnrt";
  constexpr std::string_view meanings = "\b\f\n\r\t";
  const char letter = text[place];
  if (letter != 'u') {
    const std::size_t index = letters.find(letter);
    to.push_back(index == std::string_view::npos ? letter : meanings[index]);
    return 1;
  }
  const std::uint32_t high = unit_at(text, place + 1);
  if (high < 0xd800U || high > 0xdbffU) {
    append_utf8(to, high);
    return 5;
  }
  const std::uint32_t low = unit_at(text, place + 7);
  append_utf8(to, 0x10000U + ((high - 0xd800U) << 10U) + (low - 0xdc00U));
  return 11;
}

/// `line` is a line break and the indent of what holds the value.
void append_indented(std::string& to, JsonCursor& cursor, std::string& line) {
  const JsonCursor::Kind kind = cursor.kind();
  const bool in_object = kind == JsonCursor::Kind::object;
  if (!in_object && kind != JsonCursor::Kind::array) {
    to.append(cursor.take());
    return;
  }
  to.push_back(in_object ? '{' : '[');
  line.append("  ");
  cursor.open();
  bool empty = true;
  for (; cursor.more(); empty = false) {
    to.append(empty ? "" : ",").append(line);
    if (in_object) to.append(cursor.key()).append(": ");
    append_indented(to, cursor, line);
  }
  line.resize(line.size() - 2);
  if (!empty) to.append(line);
  to.push_back(in_object ? '}' : ']');
}

std::string_view inside(std::string_view literal) {
  return literal.size() < 2 ? std::string_view{} : literal.substr(1, literal.size() - 2);
}

}  // namespace

JsonCursor::JsonCursor(std::string_view text)
    : begin_(text.data()), end_(begin_ + text.size()), at_(end_of_blanks(begin_, end_)) {}

JsonCursor::Kind JsonCursor::kind() const {
  switch (now()) {
    case '{':
      return Kind::object;
    case '[':
      return Kind::array;
    case '"':
      return Kind::string;
    case 't':
    case 'f':
      return Kind::boolean;
    case 'n':
      return Kind::null;
    default:
      return Kind::number;
  }
}

std::string_view JsonCursor::take() {
  const char* const first = at_;
  at_ = end_of_value(first, end_);
  return {first, at_};
}

bool JsonCursor::more() {
  at_ = end_of_blanks(at_, end_);
  switch (now()) {
    case '\0':
      return false;
    case ']':
    case '}':
      ++at_;
      return false;
    case ',':
      at_ = end_of_blanks(at_ + 1, end_);
      return true;
    default:
      return true;
  }
}

std::string_view JsonCursor::key() {
  const char* const first = at_;
  const char* const last = end_of_string(first, end_);
  at_ = end_of_separator(last, end_);
  return {first, last};
}

std::string unquoted(std::string_view literal) {
  const std::string_view text = inside(literal);
  if (text.find('\\') == std::string_view::npos) return std::string(text);
  std::string meant;
  meant.reserve(text.size());
  for (std::size_t place = 0; place < text.size();) {
    const std::size_t escape = std::min(text.find('\\', place), text.size());
    meant.append(text.substr(place, escape - place));
    place = escape + 1;
    if (place < text.size()) place += append_escape(meant, text, place);
  }
  return meant;
}

void append_quoted(std::string& to, std::string_view text) {
  to.push_back('"');
  const char* const end = text.data() + text.size();
  const char* plain = text.data();  // From here on, nothing has been appended yet.
  for (const char* at = end_of_unescaped(plain, end); at != end;
       at = end_of_unescaped(at + 1, end)) {
    const auto byte = static_cast<unsigned char>(*at);
    to.append(std::string_view(plain, at)).push_back('\\');
    plain = at;
    if (byte >= 0x20U) continue;
    to.append("u00").append(hexadecimal(std::string_view(at, 1)));
    ++plain;
  }
  to.append(std::string_view(plain, end)).push_back('"');
}

std::string in_quotes(std::string_view text) {
  std::string literal;
  literal.reserve(text.size() + 2);
  append_quoted(literal, text);
  return literal;
}

bool stands_for(std::string_view literal, std::string_view text) {
  const std::string_view content = inside(literal);
  return content == text ||
         (content.find('\\') != std::string_view::npos && unquoted(literal) == text);
}

std::string without_blanks(std::string_view json) {
  std::string dense;
  dense.reserve(json.size());
  const char* const end = json.data() + json.size();
  const char* run = json.data();  // of what stays
  for (const char* at = run; at != end;) {
    if (*at == '"') {
      at = end_of_string(at, end);
    } else if (is_blank(*at)) {
      dense.append(std::string_view(run, at));
      run = at = end_of_blanks(at, end);
    } else {
      ++at;
    }
  }
  dense.append(std::string_view(run, end));
  return dense;
}

std::string indented(std::string_view json) {
  std::string text;
  std::string line = "\n";
  JsonCursor cursor(json);
  append_indented(text, cursor, line);
  return text += '\n';
}

std::string_view child(std::string_view value, std::string_view token) {
  const char* const begin = value.data();
  const char* const end = begin + value.size();
  const char* const first = end_of_blanks(begin, end);
  if (first == end) return {};
  if (*first == '{') return field_in(first, end, token);
  const auto wanted = array_index(token);
  if (*first != '[' || !wanted) return {};
  JsonCursor cursor(value);
  cursor.open();
  for (std::size_t index = 0; cursor.more(); ++index) {
    const std::string_view element = cursor.take();
    if (index == *wanted) return element;
  }
  return {};
}

void find_fields(std::string_view object, std::span<const std::string_view> names,
                 std::span<std::string_view> values) {
  JsonCursor cursor(object);
  if (cursor.kind() != JsonCursor::Kind::object) return;
  std::string unescaped;
  for (cursor.open(); cursor.more();) {
    const std::string_view key = cursor.key();
    const std::string_view value = cursor.take();
    const bool has_escape = key.find('\\') != std::string_view::npos;
    if (has_escape) unescaped = unquoted(key);
    const std::string_view name = has_escape ? std::string_view(unescaped) : inside(key);
    for (std::size_t index = 0; index < names.size(); ++index) {
      if (values[index].empty() && names[index] == name) values[index] = value;
    }
  }
}

}  // namespace stepd::text
