#include "base/cel/lexer.hpp"

#include <algorithm>

#include "base/cel/string_literal.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::expression {
namespace {

bool is_digit(char letter) { return letter >= '0' && letter <= '9'; }

bool is_hex_digit(char letter) {
  return is_digit(letter) || (letter >= 'a' && letter <= 'f') || (letter >= 'A' && letter <= 'F');
}

bool is_word_letter(char letter) {
  return (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z') || letter == '_' ||
         is_digit(letter);
}

bool is_quote(char letter) { return letter == '"' || letter == '\''; }

char letter_at(std::string_view source, std::size_t offset) {
  return offset < source.size() ? source[offset] : '\0';
}

std::size_t end_of_run(std::string_view source, std::size_t offset, bool (*belongs)(char)) {
  while (offset < source.size() && belongs(source[offset])) ++offset;
  return offset;
}

std::size_t after_blanks(std::string_view source, std::size_t offset) {
  while (offset < source.size()) {
    const char letter = source[offset];
    if (letter == '/' && letter_at(source, offset + 1) == '/') {
      offset = std::min(source.find('\n', offset), source.size());
    } else if (letter == ' ' || letter == '\t' || letter == '\n' || letter == '\r' ||
               letter == '\f') {
      ++offset;
    } else {
      break;
    }
  }
  return offset;
}

Token number_token(std::string_view source, std::size_t begin) {
  const auto at = [&](std::size_t offset) { return letter_at(source, offset); };
  TokenKind kind = TokenKind::integer;
  std::size_t end = end_of_run(source, begin, is_digit);
  if (source.substr(begin).starts_with("0x") && is_hex_digit(at(begin + 2))) {
    end = end_of_run(source, begin + 2, is_hex_digit);
  } else {
    if (at(end) == '.' && is_digit(at(end + 1))) {
      kind = TokenKind::real;
      end = end_of_run(source, end + 1, is_digit);
    }
    const std::size_t exponent = end + (at(end + 1) == '+' || at(end + 1) == '-' ? 2 : 1);
    if ((at(end) == 'e' || at(end) == 'E') && is_digit(at(exponent))) {
      kind = TokenKind::real;
      end = end_of_run(source, exponent, is_digit);
    }
  }
  if (kind == TokenKind::integer && (at(end) == 'u' || at(end) == 'U')) {
    kind = TokenKind::unsigned_integer;
    ++end;
  }
  return {kind, begin, source.substr(begin, end - begin)};
}

Token word_token(std::string_view source, std::size_t begin) {
  const std::size_t end = end_of_run(source, begin, is_word_letter);
  const std::string_view word = source.substr(begin, end - begin);
  if (is_quote(letter_at(source, end))) {
    const std::string_view prefix = word.substr(word[0] == 'b' || word[0] == 'B' ? 1 : 0);
    if (prefix.empty() || prefix == "r" || prefix == "R") return string_token(source, begin);
  }
  return {TokenKind::word, begin, word};
}

Token quoted_word_token(std::string_view source, std::size_t begin) {
  const std::size_t end = end_of_run(source, begin + 1, [](char letter) {
    return is_word_letter(letter) || letter == '.' || letter == '-' || letter == '/' ||
           letter == ' ';
  });
  if (end == begin + 1 || letter_at(source, end) != '`') {
    throw Refusal(begin,
                  "a field name in backticks has only letters, digits, spaces and _ . - /; "
                  "write other names as ['name']");
  }
  return {TokenKind::quoted_word, begin, source.substr(begin, end + 1 - begin),
          std::string(source.substr(begin + 1, end - begin - 1))};
}

std::string_view remedy_for(char letter) {
  switch (letter) {
    case '=':
      return "compare with ==";
    case '&':
      return "write && for a logical and";
    case '|':
      return "write || for a logical or";
    case '$':
      return "write a variable without $ or braces, as in args.total";
    default:
      return "remove it, or put it in a string";
  }
}

Token symbol_token(std::string_view source, std::size_t begin) {
  const std::string_view pair = source.substr(begin, 2);
  if (pair == "==" || pair == "!=" || pair == "<=" || pair == ">=" || pair == "&&" ||
      pair == "||") {
    return {TokenKind::symbol, begin, pair};
  }
  constexpr std::string_view symbols = ".()[]{},?:+-*/%!<>";
  if (symbols.find(pair.front()) != std::string_view::npos) {
    return {TokenKind::symbol, begin, pair.substr(0, 1)};
  }
  const std::string_view rest = source.substr(begin);
  throw Refusal(begin, "unexpected " +
                           text::in_quotes(rest.substr(0, text::character_bytes(rest))) + "; " +
                           std::string(remedy_for(pair.front())));
}

}  // namespace

Token token_at(std::string_view source, std::size_t offset) {
  const std::size_t begin = after_blanks(source, offset);
  if (begin >= source.size()) return {TokenKind::end, source.size()};
  const char first = source[begin];
  if (is_digit(first) || (first == '.' && is_digit(letter_at(source, begin + 1)))) {
    return number_token(source, begin);
  }
  if (is_word_letter(first)) return word_token(source, begin);
  if (is_quote(first)) return string_token(source, begin);
  return first == '`' ? quoted_word_token(source, begin) : symbol_token(source, begin);
}

bool is_identifier(std::string_view text) {
  return !text.empty() && !is_digit(text.front()) && std::ranges::all_of(text, is_word_letter);
}

}  // namespace stepd::expression
