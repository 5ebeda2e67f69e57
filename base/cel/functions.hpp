#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "base/cel/evaluation.hpp"
#include "base/cel/tree.hpp"

namespace stepd::expression {

/// How a function may be written: f(a, b), a.f(b), or both.
enum class Style : std::uint8_t { function, method, both };

/// The operands of a call, receiver first. None of them is a failure.
struct Call {
  Evaluation& evaluation;
  std::span<const Value> operands;
  Value first{};
  Value second{};                // null if there is only one
  const Regex* regex = nullptr;  // `second`, if it was compiled by the parser
};

struct Function {
  std::string_view name;  // with its namespace, as in "math.ceil"
  Style style;
  std::size_t operands_min;  // from 1
  std::size_t operands_max;
  std::string_view usage;
  Value (*apply)(const Call& call);
  /// A letter for the type of each operand: s is a string, b a string or bytes, i an int, d a
  /// double, n any number and l a list. `apply` checks those with another letter or with none.
  std::string_view types{};
  /// Throws Refusal if a literal operand of the parsed call makes every evaluation fail.
  void (*check)(const Node& call) = nullptr;
};

/// All functions. Each of the following tables is in a file of its name.
[[nodiscard]] std::span<const Function> functions();
[[nodiscard]] std::span<const Function> encoding_functions();
[[nodiscard]] std::span<const Function> list_functions();
[[nodiscard]] std::span<const Function> math_functions();
[[nodiscard]] std::span<const Function> string_functions();
[[nodiscard]] std::span<const Function> time_functions();

/// Checks the types of the operands and applies the function.
[[nodiscard]] Value call_function(const Node& node, std::span<const Value> operands,
                                  Evaluation& evaluation);

/// CEL's `pattern.format(list)`, from doc/extensions/strings.md in google/cel-spec.
[[nodiscard]] Value call_format(const Call& call);

/// The items in the order of their keys, which are at the same positions. Equal keys keep their
/// order.
[[nodiscard]] Value sorted_by(Evaluation& evaluation, Collection& items, Collection& keys);

}  // namespace stepd::expression
