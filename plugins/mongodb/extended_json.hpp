#pragma once

#include <string>
#include <string_view>

namespace mongodb {

/// Throws databases::SqlError for a value that would change on its way to BSON. libbson converts
/// many malformed values of Extended JSON into other ones without an error: the decimal "19,99"
/// becomes NaN. `json` must be valid JSON.
void require_exact_values(std::string_view json);

/// Rewrites each `$date` string as milliseconds, because libbson reads few forms of a time and
/// takes 30 February for a day in March. Throws databases::SqlError for a string that is no time.
[[nodiscard]] std::string with_numeric_dates(std::string_view json);

}  // namespace mongodb
