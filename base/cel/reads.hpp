#pragma once

#include <vector>

#include "base/cel/expression.hpp"
#include "base/cel/tree.hpp"

namespace stepd::expression {

/// In source order, without repeats.
[[nodiscard]] std::vector<Read> reads_of(const Node& root);

/// Says whether the node is a variable followed by constant names.
[[nodiscard]] bool is_constant_path(const Node& node);

/// Turns each placeholder of a text that is exactly `secret.NAME` into a secret.
void mark_secrets(Node& text);

}  // namespace stepd::expression
