#pragma once

#include <boost/json/storage_ptr.hpp>
#include <boost/json/value.hpp>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace stepd::text {

/// The value of a JSON text known to be valid. Fractions are the doubles nearest to what was
/// written and come out again as they went in; Boost.JSON 1.81 reads some 4 % of them one bit off.
/// Whole numbers beyond 64 bits become doubles.
[[nodiscard]] boost::json::value value_of(std::string_view json,
                                          boost::json::storage_ptr storage = {});

/// The value of any text; absent where it is no JSON, or nests deeper than `depth_max`.
[[nodiscard]] std::optional<boost::json::value> parsed(std::string_view text,
                                                       std::size_t depth_max);

/// A value as text without blanks, its numbers as `number_text` has them.
[[nodiscard]] std::string text_of(const boost::json::value& value);

/// The fewest digits that read back as the same number, as people and strict readers want them:
/// "12.5", "100000", and with an exponent only below a millionth and from 10^16 on.
[[nodiscard]] std::string number_text(double number);

}  // namespace stepd::text
