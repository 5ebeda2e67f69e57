#pragma once

#include "base/cel/evaluation.hpp"
#include "base/cel/tree.hpp"

namespace stepd::expression {

/// `==`, `!=`, `<`, `<=`, `>`, `>=` or `in` on two values that are not failures. Numbers compare by
/// their exact values, whatever their types.
[[nodiscard]] Value compare(Evaluation& evaluation, Operation operation, const Value& left,
                            const Value& right);

}  // namespace stepd::expression
