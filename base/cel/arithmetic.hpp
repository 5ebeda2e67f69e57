#pragma once

#include "base/cel/evaluation.hpp"
#include "base/cel/tree.hpp"

namespace stepd::expression {

/// `+`, `-`, `*`, `/` or `%` on two values that are not failures.
[[nodiscard]] Value calculate(Evaluation& evaluation, Operation operation, const Value& left,
                              const Value& right);

[[nodiscard]] Value negate(Evaluation& evaluation, const Value& value);

}  // namespace stepd::expression
