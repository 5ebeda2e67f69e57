#pragma once

#include <string>
#include <string_view>

namespace stepd::text {

/// Why a text that a person wrote or a program saved is no JSON, and what to write instead: "a
/// comma is missing", "JSON has no comments; take them out". Empty where there is nothing more to
/// say than that it is none.
[[nodiscard]] std::string json_cause(std::string_view text);

}  // namespace stepd::text
