#pragma once

#include <boost/json.hpp>
#include <optional>
#include <string_view>

namespace stepd::fuzz {

/// Parses with Boost.JSON, as a reference for stepd's own readers. Returns nothing for bad JSON.
[[nodiscard]] inline std::optional<boost::json::value> reference_json(std::string_view text) {
  boost::json::parse_options options;
  options.max_depth = 1000;
  boost::system::error_code error;
  boost::json::value value = boost::json::parse(text, error, {}, options);
  if (error) return std::nullopt;
  return value;
}

[[nodiscard]] inline bool is_utf8(std::string_view bytes) {
  return reference_json(boost::json::serialize(boost::json::string(bytes))).has_value();
}

}  // namespace stepd::fuzz
