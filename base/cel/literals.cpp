#include "base/cel/literals.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>

#include "base/cel/failure.hpp"
#include "base/cel/numbers.hpp"

namespace stepd::expression {

Value number_literal(const Token& token, bool is_negative) {
  const auto out_of_range = [&](const char* rest) {
    return Refusal(token.begin, (is_negative ? "-" : "") + excerpt(token.spelling) +
                                    " is out of range for " + rest);
  };
  if (token.kind == TokenKind::real) {
    const std::optional<double> number = parse_double(token.spelling);
    if (!number) throw out_of_range("a double; write it as a string");
    return double_value(is_negative ? -*number : *number);
  }
  std::string_view digits = token.spelling;
  const bool is_hex = digits.starts_with("0x");
  if (is_hex) digits.remove_prefix(2);
  if (token.kind == TokenKind::unsigned_integer) digits.remove_suffix(1);
  const auto magnitude = parse_integer<std::uint64_t>(digits, is_hex ? 16 : 10);
  if (!magnitude) throw out_of_range("64 bits; write it as a double or a string");
  if (token.kind == TokenKind::unsigned_integer) return uint_value(*magnitude);

  constexpr std::uint64_t largest = std::numeric_limits<std::int64_t>::max();
  if (*magnitude > largest + (is_negative ? 1 : 0)) {
    throw out_of_range(is_negative ? "an int; write it as a double or a string"
                                   : "an int; append u for a uint");
  }
  return int_value(static_cast<std::int64_t>(is_negative ? 0 - *magnitude : *magnitude));
}

std::optional<Value> word_literal(std::string_view word) {
  if (word == "true" || word == "false") return bool_value(word == "true");
  if (word == "null") return Value{};
  return std::nullopt;
}

bool is_reserved(std::string_view word) {
  static constexpr auto words = std::to_array<std::string_view>(
      {"as",       "break",   "const",  "continue", "else", "false", "for",
       "function", "if",      "import", "in",       "let",  "loop",  "namespace",
       "null",     "package", "return", "true",     "var",  "void",  "while"});
  return std::ranges::find(words, word) != words.end();
}

}  // namespace stepd::expression
