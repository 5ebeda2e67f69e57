#pragma once

#include <string>
#include <variant>

#include "base/cel/evaluation.hpp"

namespace stepd::expression {

/// The value as JSON without blanks. Fails if it is a failure, or holds bytes, NaN, an infinity or
/// a map key that is not a string.
[[nodiscard]] std::variant<std::string, const Failure*> json_of(Evaluation& evaluation,
                                                                const Value& value);

}  // namespace stepd::expression
