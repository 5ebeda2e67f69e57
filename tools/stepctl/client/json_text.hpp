#pragma once

#include <boost/json.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"

/// Reading the daemon's JSON and writing JSON for people. Whatever a document lacks reads as empty.
namespace stepd::stepctl {

namespace json = boost::json;

/// Absent where the text is no JSON. A number that a double would not reproduce digit for digit is
/// kept as a marked string, which `one_line`, `text_at` and `number_at` treat as that number.
[[nodiscard]] std::optional<json::value> parse_json(std::string_view text);
/// The same, and absent also where it is no object.
[[nodiscard]] std::optional<json::object> parse_object(std::string_view text);

/// The member, unless it is absent or null.
[[nodiscard]] const json::value* member(const json::object& object, std::string_view name);
/// A text member; numbers and booleans as text; else empty.
[[nodiscard]] std::string text_at(const json::object& object, std::string_view name);
[[nodiscard]] std::int64_t number_at(const json::object& object, std::string_view name);
[[nodiscard]] const json::array& list_at(const json::object& object, std::string_view name);
[[nodiscard]] const json::object& object_at(const json::object& object, std::string_view name);

using text::indented;
inline constexpr auto& compact = text::without_blanks;

/// The value as JSON without blanks, with parsed numbers exactly as they were written.
[[nodiscard]] std::string one_line(const json::value& value);

/// What stands between the brackets of a member that is a list, numbers and strings as they came.
[[nodiscard]] std::string_view elements_text(std::string_view object, std::string_view name);

}  // namespace stepd::stepctl
