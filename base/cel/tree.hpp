#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/cel/insertion.hpp"
#include "base/cel/regex.hpp"
#include "base/cel/value.hpp"

namespace stepd::expression {

struct Function;

/// Limits the height of a tree, and with it all recursion over one.
inline constexpr std::size_t nesting_max = 100;

enum class Operation : std::uint8_t {
  constant,
  string,
  bytes,
  variable,
  macro_variable,
  list,
  map,  // operands: key, value, key, value, …
  text,
  secret,  // only as an operand of `text`
  field,
  has,
  index,
  call,  // a method's receiver is the first operand
  conditional,
  logical_or,  // two or more operands
  logical_and,
  logical_not,
  negate,
  add,
  subtract,
  multiply,
  divide,
  remainder,
  equal,
  not_equal,
  less,
  less_equal,
  greater,
  greater_equal,
  in,
  // Macros. The first operand is the list or map; the others see the macro's variables.
  all,
  exists,
  exists_one,
  filter,
  transform,  // map(x, result) or map(x, condition, result), and transformList
  transform_map,
  transform_entry,
  sort_by,
  bind,  // cel.bind, whose first operand is any value
};

struct Node {
  Operation operation = Operation::constant;
  std::size_t begin = 0;  // in the source
  std::size_t end = 0;
  std::size_t height = 1;
  std::vector<Node> operands{};
  Value constant{};
  std::string text{};  // a string's content, or the name of a variable or field
  /// A variable's number, a macro variable's place among those in scope, or how many variables a
  /// macro binds.
  std::size_t slot = 0;
  const Function* function = nullptr;
  std::unique_ptr<const Regex> regex{};  // of matches() with a literal pattern
};

struct Tree {
  std::string source{};
  Node root{};
  std::size_t variable_count = 0;
  Syntax syntax = Syntax::plain;  // This is the language of a text.
};

}  // namespace stepd::expression
