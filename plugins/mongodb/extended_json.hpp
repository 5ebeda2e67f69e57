#pragma once

#include <string_view>

namespace mongodb {

/// Throws databases::SqlError for a value that would change on its way to BSON. libbson converts
/// many malformed values of Extended JSON into other ones without an error: the decimal "19,99"
/// becomes NaN, and 30 February a day in March. `json` must be valid JSON.
void require_exact_values(std::string_view json);

}  // namespace mongodb
