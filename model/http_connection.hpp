#pragma once

#include <string>
#include <string_view>

#include "base/json/json_cursor.hpp"
#include "base/json/json_text.hpp"

/// The host grants and counts the named connections of `http.request`. The plugin logs in (X90).
namespace stepd::engine {

inline constexpr const char* http_plugin_id = "http";
inline constexpr std::string_view failed_connection_tag = "failed_connection";
inline constexpr std::string_view unknown_connection_code = "unknown_connection";

/// Returns the connection that a step's arguments, or the details of its error, name in a plain
/// string. The result is empty if they name none.
[[nodiscard]] inline std::string connection_in(std::string_view step_type,
                                               const text::JsonText& object) {
  if (step_type != "http.request") return {};
  const std::string_view name = text::child(object.view(), "connection");
  return name.starts_with('"') ? text::unquoted(name) : std::string{};
}

}  // namespace stepd::engine
