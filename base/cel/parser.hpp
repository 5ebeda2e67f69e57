#pragma once

#include <string_view>

#include "base/cel/tree.hpp"

namespace stepd::expression {

/// Parses by the grammar of CEL's language definition (doc/langdef.md in google/cel-spec). Throws
/// Refusal.
[[nodiscard]] Tree parse_expression(std::string_view source);

/// Parses a text with `${…}` placeholders. Throws Refusal.
[[nodiscard]] Tree parse_template(std::string_view source);

}  // namespace stepd::expression
