#pragma once

#include <string>
#include <vector>

#include "base/http/problem.hpp"
#include "base/time/instant.hpp"
#include "base/time/zoned_time.hpp"
#include "model/time.hpp"

namespace stepd::http {

inline void write_strings(JsonWriter& json, std::string_view name,
                          const std::vector<std::string>& strings) {
  json.key(name);
  json.begin_array();
  for (const std::string& each : strings) json.text(each);
  json.end_array();
}

/// A date stands for its begin, in UTC.
[[nodiscard]] inline std::optional<engine::TimePoint> instant_or_date(const std::string& said) {
  if (const auto time = text::parse_zoned_time(said).time) return time->instant();
  return text::parse_instant(said.ends_with('Z') ? said : said + "T00:00:00Z");
}

}  // namespace stepd::http
