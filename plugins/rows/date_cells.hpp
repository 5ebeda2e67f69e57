#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "plugins/rows/options.hpp"

namespace rows {

/// Returns the date as 2024-02-01, followed by what follows it in the text, such as a time. The
/// order applies where the text does not show it by a month's name, or by a year at its start.
/// A year of two digits lies between 1969 and 2068, as in POSIX.
[[nodiscard]] std::optional<std::string> date_in(std::string_view text, DateOrder order);

/// Whether the text is a date in which any of three numbers could be the year, as in 01/02/03.
[[nodiscard]] bool has_short_year(std::string_view text);

}  // namespace rows
