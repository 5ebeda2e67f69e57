#include "base/cel/string_literal.hpp"

#include <cstdint>
#include <string>

#include "base/cel/numbers.hpp"
#include "base/encoding/unicode.hpp"

namespace stepd::expression {
namespace {

/// Appends the character of the escape at `begin`, and returns the offset after the escape.
std::size_t append_unescaped(Token& token, std::string_view source, std::size_t begin) {
  std::string& to = token.content;
  constexpr std::string_view letters = "abfnrtv\\?\"'`";
  constexpr std::string_view meanings = "\a\b\f\n\r\t\v\\?\"'`";
  const char letter = source[begin + 1];
  if (const std::size_t known = letters.find(letter); known != std::string_view::npos) {
    to.push_back(meanings[known]);
    return begin + 2;
  }
  const bool is_octal = letter >= '0' && letter <= '3';
  std::size_t count = is_octal ? 3 : 0;
  if (letter == 'x' || letter == 'X') count = 2;
  if (letter == 'u') count = 4;
  if (letter == 'U') count = 8;
  const std::size_t first = begin + (is_octal ? 1 : 2);
  const std::string_view digits = source.substr(first, count);
  const auto point = parse_integer<std::uint32_t>(digits, is_octal ? 8 : 16);
  if (!point || digits.size() != count) {
    throw Refusal(begin, R"(invalid escape; write a backslash as \\, or use a raw string: r'\d+')");
  }
  if (*point > 0x10ffffU || (*point >= 0xd800U && *point <= 0xdfffU)) {
    throw Refusal(begin, R"(the escape is not a Unicode character; write one as \U0001F431)");
  }
  if (token.kind == TokenKind::bytes && count <= 3) {
    to.push_back(static_cast<char>(*point));
  } else {
    text::append_utf8(to, *point);
  }
  return first + count;
}

}  // namespace

Token string_token(std::string_view source, std::size_t begin) {
  const bool is_bytes = source[begin] == 'b' || source[begin] == 'B';
  std::size_t offset = begin + (is_bytes ? 1 : 0);
  const bool is_raw = source[offset] == 'r' || source[offset] == 'R';
  if (is_raw) ++offset;
  std::string_view quotes = source.substr(offset, 3);
  if (quotes != "'''" && quotes != R"(""")") quotes = quotes.substr(0, 1);
  offset += quotes.size();

  Token token{is_bytes ? TokenKind::bytes : TokenKind::string, begin};
  while (!source.substr(offset).starts_with(quotes)) {
    if (offset == source.size() ||
        (quotes.size() == 1 && (source[offset] == '\n' || source[offset] == '\r'))) {
      throw Refusal(begin, "the string is not closed; end it with " + std::string(quotes));
    }
    if (source[offset] == '\\' && !is_raw && offset + 1 < source.size()) {
      offset = append_unescaped(token, source, offset);
    } else {
      token.content.push_back(source[offset++]);
    }
  }
  token.spelling = source.substr(begin, offset + quotes.size() - begin);
  return token;
}

}  // namespace stepd::expression
