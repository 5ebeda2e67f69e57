#pragma once

#include <string_view>

/// A stand-in is a small JSON object that takes the place of a large value, which is stored
/// elsewhere. It names one field twice. `find_fault` refuses that, so no user's JSON imitates one.
namespace stepd::text {

inline constexpr std::string_view stand_in_field = "$part";

/// Every stand-in begins so. A JSON string cannot hold this text, because it escapes its quotes.
inline constexpr std::string_view stand_in_opening = R"({"$part":0,"$part":")";

/// The letter that follows the opening says what the stand-in stands for.
enum class PartKind : char { string = 's', list = 'l', object = 'o' };

/// Says whether the text begins with a stand-in.
[[nodiscard]] constexpr bool is_stand_in(std::string_view json) {
  return json.starts_with(stand_in_opening);
}

[[nodiscard]] constexpr bool is_stand_in(std::string_view json, PartKind kind) {
  return is_stand_in(json) &&
         json.substr(stand_in_opening.size()).starts_with(static_cast<char>(kind));
}

[[nodiscard]] constexpr bool has_stand_in(std::string_view json) {
  // Most texts have no dollar, which one fast search shows.
  return json.contains('$') && json.contains(stand_in_opening);
}

}  // namespace stepd::text
