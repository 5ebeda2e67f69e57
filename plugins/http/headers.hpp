#pragma once

#include <Poco/String.h>

#include <algorithm>
#include <map>
#include <string>
#include <string_view>

namespace http {

/// The functions below ignore the case of names.
using Headers = std::map<std::string, std::string>;

[[nodiscard]] inline auto header_in(const Headers& headers, const std::string& name) {
  return std::ranges::find_if(headers, [&](const auto& header) {
    return header.first.size() == name.size() && Poco::icompare(header.first, name) == 0;
  });
}

[[nodiscard]] inline bool has(const Headers& headers, const std::string& name) {
  return header_in(headers, name) != headers.end();
}

/// Returns an empty text for a missing header.
[[nodiscard]] inline std::string header_value(const Headers& headers, const std::string& name) {
  const auto found = header_in(headers, name);
  return found == headers.end() ? std::string{} : found->second;
}

inline void set_unless_given(Headers& headers, const std::string& name, std::string_view value) {
  if (!has(headers, name)) headers.emplace(name, value);
}

inline void set_header(Headers& headers, const std::string& name, std::string_view value) {
  if (const auto old = header_in(headers, name); old != headers.end()) headers.erase(old);
  headers.emplace(name, value);
}

/// Returns the charset of Content-Type in lower case, or an empty text.
[[nodiscard]] inline std::string charset_in(const Headers& headers) {
  constexpr std::string_view parameter = ";charset=";
  const auto type =
      Poco::toLower(Poco::translate(header_value(headers, "Content-Type"), "\" ", ""));
  const auto at = type.find(parameter);
  if (at == std::string::npos) return {};
  const auto rest = type.substr(at + parameter.size());
  return rest.substr(0, rest.find_first_of(";,"));
}

}  // namespace http
