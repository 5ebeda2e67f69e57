#pragma once

#include <string>
#include <string_view>

#include "base/json/json_cursor.hpp"
#include "base/json/json_text.hpp"

/// The host grants and counts the named connections of `http.request`. The plugin logs in (X90).
namespace stepd::engine {

inline constexpr const char* http_plugin_id = "http";
inline constexpr std::string_view http_step_type = "http.request";
inline constexpr std::string_view failed_connection_tag = "failed_connection";
inline constexpr std::string_view unknown_connection_code = "unknown_connection";

/// Returns the connection that a step's arguments, or the details of its error, name in a plain
/// string. The result is empty if they name none.
[[nodiscard]] inline std::string connection_in(std::string_view step_type,
                                               const text::JsonText& object) {
  if (step_type != http_step_type) return {};
  const std::string_view name = text::child(object.view(), "connection");
  return name.starts_with('"') ? text::unquoted(name) : std::string{};
}

/// Says whether the details of a step's error report that its connection could not log in.
[[nodiscard]] inline bool reports_failed_login(std::string_view step_type,
                                               const text::JsonText& details) {
  return step_type == http_step_type && !details.empty() &&
         text::child(details.view(), "login_failed") == "true";
}

/// Says whether the step sends a request whose time only the step's own timeout limits.
[[nodiscard]] inline bool is_request_without_timeout(std::string_view step_type,
                                                     const text::JsonText& args) {
  return step_type == http_step_type && text::child(args.view(), "timeout").empty();
}

}  // namespace stepd::engine
