#pragma once

#include <cstddef>
#include <string_view>

#include "base/cel/lexer.hpp"

namespace stepd::expression {

/// The literal that starts at `begin` with a quote, before which may be `b` for bytes and then `r`
/// for a raw one. Throws Refusal.
[[nodiscard]] Token string_token(std::string_view source, std::size_t begin);

}  // namespace stepd::expression
