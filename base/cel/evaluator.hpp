#pragma once

#include "base/cel/evaluation.hpp"
#include "base/cel/expression.hpp"
#include "base/cel/tree.hpp"

namespace stepd::expression {

/// The typed result, which may be a failure. Each variable is requested at most once. Throws
/// CostExceeded.
[[nodiscard]] Value evaluate_tree(const Tree& tree, const Variables& variables,
                                  Evaluation& evaluation, Present now = {});

}  // namespace stepd::expression
