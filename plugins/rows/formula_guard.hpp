#pragma once

#include <string_view>

/// A spreadsheet may run a cell of CSV as a formula (OWASP, "CSV Injection"). So the writer quotes
/// such a text and puts an apostrophe before it, which the reader removes (J21).
namespace rows {

/// Apostrophes before the sign count too, so that the reader can always remove exactly one.
[[nodiscard]] inline bool begins_like_formula(std::string_view text) {
  const std::size_t sign = text.find_first_not_of('\'');
  return sign != std::string_view::npos && std::string_view{"=+-@\t\r\n"}.contains(text[sign]);
}

/// Returns the text of a quoted cell without its guard.
[[nodiscard]] inline std::string_view unguarded(std::string_view text) {
  return text.substr(text.starts_with('\'') && begins_like_formula(text) ? 1 : 0);
}

/// A row of NULLs begins with this text in quotes, because a reader skips an empty row.
inline constexpr std::string_view null_row_guard = "'";

}  // namespace rows
