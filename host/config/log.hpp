#pragma once

#include <cstdint>
#include <string>
#include <string_view>

/// Lines to stderr: the event first, then its fields in a fixed order. Any thread.
namespace stepd::daemon::log {

/// Both are words of the configuration.
struct Style {
  std::string_view level;
  std::string_view format;
  bool shows_prints = false;  // See `from_plugin`.
};
/// Before anything is logged.
void set_up(const Style& style);
/// The level is a word of the configuration.
void set_level(std::string_view level);
/// What has been logged is written.
void flush();

void debug(const std::string& line);
void info(const std::string& line);
void warn(const std::string& line);
void error(const std::string& line);
/// At one of the plugin ABI's levels: 0 debug, 1 info, 2 warning, 3 error.
void at_level(std::int32_t level, const std::string& line);
/// Logs as `at_level` does. With `shows_prints`, the log level hides nothing that a plugin prints.
void from_plugin(std::int32_t level, const std::string& line);

/// Text as a field's value: in quotes, on one line.
[[nodiscard]] std::string quoted(std::string_view text);
/// ` name="value"`.
[[nodiscard]] std::string field(std::string_view name, std::string_view value);
/// JSON as a field's value: the line ends that may stand between its tokens become blanks.
[[nodiscard]] std::string on_one_line(std::string_view json);

/// The event and the fields of a line as members of a JSON object, without its braces.
[[nodiscard]] std::string as_members(std::string_view line);

}  // namespace stepd::daemon::log
