#pragma once

#include <optional>
#include <string_view>

#include "base/cel/lexer.hpp"
#include "base/cel/value.hpp"

namespace stepd::expression {

/// The value of a number token. The sign belongs to the literal, so that the smallest int can be
/// written. Throws Refusal.
[[nodiscard]] Value number_literal(const Token& token, bool is_negative);

/// The value of `true`, `false` or `null`.
[[nodiscard]] std::optional<Value> word_literal(std::string_view word);

/// Whether CEL forbids the word as the name of a variable.
[[nodiscard]] bool is_reserved(std::string_view word);

}  // namespace stepd::expression
