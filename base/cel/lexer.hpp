#pragma once

#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>

namespace stepd::expression {

/// Ends a parse. `Expression::parse` returns it as a SyntaxError.
class Refusal : public std::runtime_error {
 public:
  Refusal(std::size_t offset, const std::string& message)
      : std::runtime_error(message), offset_(offset) {}
  [[nodiscard]] std::size_t offset() const { return offset_; }

 private:
  std::size_t offset_;
};

enum class TokenKind : std::uint8_t {
  end,
  symbol,
  word,
  quoted_word,  // `content-type`
  integer,
  unsigned_integer,
  real,
  string,
  bytes,
};

struct Token {
  TokenKind kind = TokenKind::end;
  std::size_t begin = 0;
  std::string_view spelling{};
  std::string content{};  // of a string, bytes or a quoted word

  [[nodiscard]] std::size_t end() const { return begin + spelling.size(); }
  [[nodiscard]] bool is(std::string_view symbol) const {
    return kind == TokenKind::symbol && spelling == symbol;
  }
};

/// The first token at or after the offset. Throws Refusal.
[[nodiscard]] Token token_at(std::string_view source, std::size_t offset);

[[nodiscard]] bool is_identifier(std::string_view text);

}  // namespace stepd::expression
