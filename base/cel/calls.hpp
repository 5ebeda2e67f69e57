#pragma once

#include <cstdint>
#include <string_view>

#include "base/cel/budget.hpp"
#include "base/cel/lexer.hpp"
#include "base/cel/tree.hpp"

namespace stepd::expression {

enum class Notation : std::uint8_t { function, method };

/// Binds a parsed call to has() or a function, and checks its arguments. Literal regular
/// expressions are compiled and charged to `budget`. Throws Refusal.
[[nodiscard]] Node resolved_call(Node call, const Token& name, Notation notation, Budget& budget);

/// Whether a method of this name binds a variable.
[[nodiscard]] bool is_macro(std::string_view name);

/// Whether the macro has a form that binds two: an index or a key, and the value.
[[nodiscard]] bool may_bind_two(std::string_view name);

/// Whether `space.name(` calls a function such as math.abs, and not a method of a variable.
[[nodiscard]] bool is_qualified_call(std::string_view space, std::string_view name);

/// Sets the operation of a parsed macro, whose variables are not among its operands. Throws
/// Refusal.
[[nodiscard]] Node resolved_macro(Node call, const Token& name);

[[noreturn]] void refuse_macro(const Token& name);

}  // namespace stepd::expression
