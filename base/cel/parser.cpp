#include "base/cel/parser.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/cel/calls.hpp"
#include "base/cel/failure.hpp"
#include "base/cel/lexer.hpp"
#include "base/cel/literals.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::expression {
namespace {

struct BinaryOperator {
  std::string_view spelling;
  Operation operation;
  int precedence;
};

constexpr auto binary_operators = std::to_array<BinaryOperator>({
    {"||", Operation::logical_or, 1},
    {"&&", Operation::logical_and, 2},
    {"==", Operation::equal, 3},
    {"!=", Operation::not_equal, 3},
    {"<", Operation::less, 3},
    {"<=", Operation::less_equal, 3},
    {">", Operation::greater, 3},
    {">=", Operation::greater_equal, 3},
    {"in", Operation::in, 3},
    {"+", Operation::add, 4},
    {"-", Operation::subtract, 4},
    {"*", Operation::multiply, 5},
    {"/", Operation::divide, 5},
    {"%", Operation::remainder, 5},
});

const BinaryOperator* binary_operator(const Token& token) {
  const auto* found =
      std::ranges::find(binary_operators, token.spelling, &BinaryOperator::spelling);
  return found == binary_operators.end() ? nullptr : found;
}

[[noreturn]] void refuse_nesting(std::size_t offset) {
  throw Refusal(offset, "the expression nests or chains more than " + std::to_string(nesting_max) +
                            " operations; split it");
}

/// Recursive descent with one token of look-ahead. It never reads past the `}` of a placeholder.
class Parser {
 public:
  explicit Parser(std::string_view source) : source_(source) {
    if (source.size() > source_bytes_max) {
      throw Refusal(source_bytes_max, "the expression has " + std::to_string(source.size()) +
                                          " bytes and the limit is " +
                                          std::to_string(source_bytes_max) + "; split it");
    }
    if (const std::size_t valid = text::utf8_prefix(source); valid != source.size()) {
      throw Refusal(valid, "the expression is not valid UTF-8; save it as UTF-8");
    }
  }

  Tree whole_expression() {
    token_ = token_at(source_, 0);
    Node root = expression();
    if (token_.kind != TokenKind::end) refuse("an operator or the end");
    return {std::string(source_), std::move(root), variables_.size()};
  }

  Tree whole_template() {
    Node root{.operation = Operation::text};
    std::string plain;
    const auto end_plain = [&] {
      if (plain.empty()) return;
      adopt(root, {.operation = Operation::string, .text = std::exchange(plain, {})});
    };
    for (std::size_t offset = 0; offset < source_.size();) {
      const std::string_view rest = source_.substr(offset);
      if (rest.starts_with("$${")) {
        plain += "${";
        offset += 3;
      } else if (rest.starts_with("${")) {
        end_plain();
        adopt(root, placeholder(offset));
        offset = token_.end();
      } else {
        plain += source_[offset++];
      }
    }
    end_plain();
    return {std::string(source_), std::move(root), variables_.size()};
  }

 private:
  Node placeholder(std::size_t begin) {
    token_ = token_at(source_, begin + 2);
    Node node = token_.kind == TokenKind::end ? Node{} : expression();
    if (token_.kind == TokenKind::end) {
      throw Refusal(begin, "the placeholder is not closed; add }, or write $${ for a literal ${");
    }
    if (!token_.is("}")) refuse(R"(an operator or "}")");
    return node;
  }

  Node expression() {
    if (++depth_ > nesting_max) refuse_nesting(token_.begin);
    const std::size_t begin = token_.begin;
    Node node = binary(1);
    if (accept("?")) {
      node = around(Operation::conditional, begin, std::move(node));
      adopt(node, binary(1));
      expect(":");
      adopt(node, expression());
    }
    --depth_;
    return node;
  }

  Node binary(int precedence_min) {
    const std::size_t begin = token_.begin;
    Node node = unary();
    for (const BinaryOperator* next = binary_operator(token_);
         next != nullptr && next->precedence >= precedence_min; next = binary_operator(token_)) {
      advance();
      // A row of && or || is one node, so its length does not count as nesting.
      const bool is_logical =
          next->operation == Operation::logical_or || next->operation == Operation::logical_and;
      if (!is_logical || node.operation != next->operation) {
        node = around(next->operation, begin, std::move(node));
      }
      adopt(node, binary(next->precedence + 1));
      node.begin = begin;
    }
    return node;
  }

  Node unary() {
    const std::size_t begin = token_.begin;
    const bool is_minus = accept("-");
    if (!is_minus && !accept("!")) return suffixes(primary(), begin);
    if (is_minus && (token_.kind == TokenKind::integer || token_.kind == TokenKind::real)) {
      return suffixes(constant(number_literal(token_, true), begin), begin);
    }
    if (++depth_ > nesting_max) refuse_nesting(begin);
    Node node = around(is_minus ? Operation::negate : Operation::logical_not, begin, unary());
    --depth_;
    return node;
  }

  Node suffixes(Node node, std::size_t begin) {
    while (true) {
      if (accept(".")) {
        node = selection(around(Operation::field, begin, std::move(node)));
      } else if (accept("[")) {
        node = around(Operation::index, begin, std::move(node));
        adopt(node, expression());
        expect("]");
      } else if (token_.is("{")) {
        throw Refusal(token_.begin, "message literals are not supported; use a map: {'a': 1}");
      } else {
        return node;
      }
      node.end = consumed_;
    }
  }

  /// What follows a dot: a field, a method or a macro. `node` holds what precedes it.
  Node selection(Node node) {
    if (token_.kind == TokenKind::quoted_word) {
      node.text = advance().content;
      return node;
    }
    if (token_.kind != TokenKind::word) refuse("a field name");
    if (token_.spelling == "in" || word_literal(token_.spelling)) {
      throw Refusal(token_.begin, text::in_quotes(token_.spelling) + " is a keyword; write ['" +
                                      std::string(token_.spelling) + "']");
    }
    const Token name = advance();
    if (!accept("(")) {
      node.text = name.spelling;
      return node;
    }
    if (!is_macro(name.spelling)) {
      arguments(node);
      return resolved_call(std::move(node), name, Notation::method, patterns_budget_);
    }
    macro_variables_.push_back(variable_of(name));
    node.slot = 1;
    if (may_bind_two(name.spelling) && token_at(source_, token_.end()).is(",")) {
      if (token_.spelling == macro_variables_.back()) refuse_macro(name);
      macro_variables_.push_back(variable_of(name));
      node.slot = 2;
    }
    return macro_arguments(std::move(node), name);
  }

  /// Consumes the name of a variable that the macro binds, and the comma after it.
  std::string_view variable_of(const Token& macro) {
    if (token_.kind != TokenKind::word || is_reserved(token_.spelling)) refuse_macro(macro);
    const std::string_view variable = advance().spelling;
    if (!accept(",")) refuse_macro(macro);
    return variable;
  }

  /// The arguments that see the macro's variables.
  Node macro_arguments(Node node, const Token& name) {
    arguments(node);
    macro_variables_.resize(macro_variables_.size() - node.slot);
    return resolved_macro(std::move(node), name);
  }

  /// Whether `space`, which has been consumed, begins a call such as `math.abs(`.
  [[nodiscard]] bool begins_qualified_call(const Token& space) const {
    if (!token_.is(".")) return false;
    const Token name = token_at(source_, token_.end());
    return name.kind == TokenKind::word && is_qualified_call(space.spelling, name.spelling) &&
           token_at(source_, name.end()).is("(");
  }

  Node qualified_call(const Token& space) {
    expect(".");
    const std::string spelling = std::string(space.spelling).append(".").append(advance().spelling);
    const Token name{TokenKind::word, space.begin, spelling};
    expect("(");
    Node node{.begin = space.begin};
    if (!is_macro(spelling)) {
      arguments(node);
      return resolved_call(std::move(node), name, Notation::function, patterns_budget_);
    }
    const std::string_view variable = variable_of(name);
    adopt(node, expression());
    if (!accept(",")) refuse_macro(name);
    macro_variables_.push_back(variable);
    node.slot = 1;
    return macro_arguments(std::move(node), name);
  }

  Node primary() {
    const std::size_t begin = token_.begin;
    switch (token_.kind) {
      case TokenKind::integer:
      case TokenKind::unsigned_integer:
      case TokenKind::real:
        return constant(number_literal(token_, false), begin);
      case TokenKind::string:
      case TokenKind::bytes: {
        const auto operation =
            token_.kind == TokenKind::bytes ? Operation::bytes : Operation::string;
        std::string content = advance().content;
        return {operation, begin, consumed_, 1, {}, {}, std::move(content)};
      }
      case TokenKind::word:
        return word();
      default:
        break;
    }
    if (accept("[")) return collection(Operation::list, begin);
    if (accept("{")) return collection(Operation::map, begin);
    if (!accept("(")) refuse("a value");
    Node node = expression();
    expect(")");
    return node;
  }

  Node word() {
    if (const auto value = word_literal(token_.spelling)) return constant(*value, token_.begin);
    if (is_reserved(token_.spelling)) {
      throw Refusal(token_.begin, text::in_quotes(token_.spelling) +
                                      " is a reserved word; use another name, or put it in quotes");
    }
    const Token name = advance();
    if (begins_qualified_call(name)) return qualified_call(name);
    Node node{.operation = Operation::variable, .begin = name.begin, .end = name.end()};
    if (accept("(")) {
      arguments(node);
      return resolved_call(std::move(node), name, Notation::function, patterns_budget_);
    }
    node.text = name.spelling;
    const auto bound = std::find(macro_variables_.rbegin(), macro_variables_.rend(), name.spelling);
    if (bound != macro_variables_.rend()) {
      node.operation = Operation::macro_variable;
      node.slot = static_cast<std::size_t>(macro_variables_.rend() - bound) - 1;
      return node;
    }
    const auto known = std::ranges::find(variables_, name.spelling);
    node.slot = static_cast<std::size_t>(known - variables_.begin());
    if (known == variables_.end()) variables_.push_back(name.spelling);
    return node;
  }

  Node collection(Operation operation, std::size_t begin) {
    const std::string_view closing = operation == Operation::list ? "]" : "}";
    Node node{.operation = operation, .begin = begin};
    while (!token_.is(closing)) {
      adopt(node, expression());
      if (operation == Operation::map) {
        expect(":");
        adopt(node, expression());
      }
      if (!accept(",")) break;
    }
    expect(closing);
    node.end = consumed_;
    return node;
  }

  void arguments(Node& call) {
    if (!token_.is(")")) {
      do {
        adopt(call, expression());
      } while (accept(","));
    }
    expect(")");
    call.end = consumed_;
  }

  /// Consumes the literal's token.
  Node constant(const Value& value, std::size_t begin) {
    advance();
    return {.begin = begin, .end = consumed_, .constant = value};
  }

  [[nodiscard]] Node around(Operation operation, std::size_t begin, Node operand) const {
    Node node{.operation = operation, .begin = begin};
    node.operands.reserve(2);
    adopt(node, std::move(operand));
    return node;
  }

  void adopt(Node& parent, Node operand) const {
    parent.height = std::max(parent.height, operand.height + 1);
    if (parent.height > nesting_max) refuse_nesting(token_.begin);
    parent.end = consumed_;
    parent.operands.push_back(std::move(operand));
  }

  Token advance() {
    consumed_ = token_.end();
    return std::exchange(token_, token_at(source_, consumed_));
  }

  bool accept(std::string_view symbol) {
    if (!token_.is(symbol)) return false;
    advance();
    return true;
  }

  void expect(std::string_view symbol) {
    if (!accept(symbol)) refuse(text::in_quotes(symbol));
  }

  [[noreturn]] void refuse(const std::string& expected) const {
    std::string message = "expected " + expected + ", found ";
    message += token_.kind == TokenKind::end ? "the end of the expression"
                                             : text::in_quotes(excerpt(token_.spelling));
    if (token_.spelling == "and") message += "; write &&";
    if (token_.spelling == "or") message += "; write ||";
    if (token_.is("?")) message += "; test an optional field with has(), and put a nested ?: in ()";
    throw Refusal(token_.begin, message);
  }

  std::string_view source_;
  Token token_;
  std::size_t consumed_ = 0;  // the end of the token before `token_`
  std::size_t depth_ = 0;
  std::vector<std::string_view> variables_;
  std::vector<std::string_view> macro_variables_;  // outermost first
  Budget patterns_budget_;
};

}  // namespace

Tree parse_expression(std::string_view source) { return Parser(source).whole_expression(); }

Tree parse_template(std::string_view source) { return Parser(source).whole_template(); }

}  // namespace stepd::expression
