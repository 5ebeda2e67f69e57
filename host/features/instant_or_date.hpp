#pragma once

#include <optional>
#include <string>

#include "base/time/instant.hpp"
#include "base/time/zoned_time.hpp"
#include "model/time.hpp"

namespace stepd::http {

/// A date stands for its begin, in UTC.
[[nodiscard]] inline std::optional<engine::TimePoint> instant_or_date(const std::string& said) {
  if (const auto time = text::parse_zoned_time(said).time) return time->instant();
  return text::parse_instant(said.ends_with('Z') ? said : said + "T00:00:00Z");
}

}  // namespace stepd::http
