#pragma once

#include <optional>
#include <stepd/json_text.hpp>
#include <string_view>

namespace files {

/// The JSON in a form that stepd can store. A number beyond 64 bits or a double becomes a string of
/// the same characters, and of a repeated field the last value counts, as in most JSON parsers.
/// Returns nothing if the text is not JSON.
[[nodiscard]] std::optional<stepd::JsonText> storable_json(std::string_view text);

}  // namespace files
