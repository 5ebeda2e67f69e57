#pragma once

#include <string>
#include <string_view>

#include "base/json/json_cursor.hpp"

namespace stepd::text {

/// Returns a valid JSON object without the fields whose quoted names `is_dropped` accepts. The
/// other fields keep their text.
template <class Predicate>
[[nodiscard]] std::string without_fields(std::string_view object, const Predicate& is_dropped) {
  std::string rest = "{";
  JsonCursor cursor(object);
  for (cursor.open(); cursor.more();) {
    const std::string_view name = cursor.key();
    const std::string_view value = cursor.take();
    if (is_dropped(name)) continue;
    if (rest.size() > 1) rest += ',';
    rest.append(name).append(":").append(value);
  }
  return rest + '}';
}

}  // namespace stepd::text
