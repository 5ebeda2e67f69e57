#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace rows {

/// Returns the number as JSON spells it, with all its digits, or nothing if the text is no number.
/// It may have groups of thousands, as in 1.234,5.
[[nodiscard]] std::optional<std::string> number_in(std::string_view text, char decimal_mark);

/// Returns "true" or "false", or nothing if the text is no usual spelling of either.
[[nodiscard]] std::optional<std::string> boolean_in(std::string_view text);

}  // namespace rows
