#pragma once

#include <stdexcept>
#include <string>
#include <string_view>

namespace stepd::detail {

/// Returns the value of `defaults`. Throws std::invalid_argument if this SDK does not know it.
[[nodiscard]] inline std::string checked_defaults(std::string_view release) {
  if (release == "1.4") return std::string(release);
  throw std::invalid_argument("the defaults \"" + std::string(release) +
                              R"(" are not known to this SDK: use "1.4")");
}

}  // namespace stepd::detail
