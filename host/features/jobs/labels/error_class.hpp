#pragma once

#include <algorithm>
#include <cctype>
#include <string>
#include <string_view>

/// The SDKs report every uncaught exception under one code, and begin the message with its class.
namespace stepd::http {

inline constexpr std::string_view exception_code = "exception";
/// A filter or a group of failures names a class as in `exception:KeyError` (R14).
inline constexpr std::string_view exception_class_prefix = "exception:";

/// Returns the class, or an empty text if the error is no exception or does not name one.
[[nodiscard]] inline std::string_view error_class(std::string_view code, std::string_view message) {
  constexpr std::size_t class_bytes_max = 100;
  // Node.js writes its own errors as "TypeError [ERR_INVALID_URL]: Invalid URL".
  const std::string_view name = message.substr(0, std::min(message.find(": "), message.find(" [")));
  const auto is_of_name = [](unsigned char letter) {
    return std::isalnum(letter) != 0 || letter == '_' || letter == '.' || letter == ':';
  };
  const bool is_class = name.size() <= class_bytes_max && std::ranges::all_of(name, is_of_name);
  return code == exception_code && is_class ? name : std::string_view();
}

/// Returns the code, with the class if it has one.
[[nodiscard]] inline std::string code_with_class(std::string_view code, std::string_view message) {
  const std::string_view name = error_class(code, message);
  return name.empty() ? std::string(code) : std::string(exception_class_prefix).append(name);
}

}  // namespace stepd::http
