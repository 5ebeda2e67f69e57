#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace rows {

/// Returns the number as JSON spells it, with all its digits, or nothing if the text is no number.
/// Only a stated `decimal_mark` allows groups of thousands, as in 1.234,5.
[[nodiscard]] std::optional<std::string> number_in(std::string_view text,
                                                   std::optional<char> decimal_mark);

/// Whether a number such as 1.234 would be 1234 to a writer who has a decimal comma.
[[nodiscard]] bool may_have_thousands_point(std::string_view text);

/// Returns "true" or "false", or nothing if the text is no usual spelling of either.
[[nodiscard]] std::optional<std::string> boolean_in(std::string_view text);

}  // namespace rows
