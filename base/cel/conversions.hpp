#pragma once

#include <string>
#include <string_view>

#include "base/cel/evaluation.hpp"

namespace stepd::expression {

/// CEL's int(), uint(), double(), string(), bool() and bytes() of a value that is not a failure.
[[nodiscard]] Value as_int(Evaluation& evaluation, const Value& value);
[[nodiscard]] Value as_uint(Evaluation& evaluation, const Value& value);
[[nodiscard]] Value as_double(Evaluation& evaluation, const Value& value);
[[nodiscard]] Value as_string(Evaluation& evaluation, const Value& value);
[[nodiscard]] Value as_bool(Evaluation& evaluation, const Value& value);
[[nodiscard]] Value as_bytes(Evaluation& evaluation, const Value& value);

/// The text of a bool, a number, a timestamp or a duration. A number from a variable keeps its
/// digits.
[[nodiscard]] std::string scalar_text(const Value& value);

}  // namespace stepd::expression
