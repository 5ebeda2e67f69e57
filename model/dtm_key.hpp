#pragma once

#include <string_view>

namespace stepd::engine {

/// Begins the keys of DTM transactions and of their events (Y1 to Y4).
inline constexpr std::string_view dtm_key_prefix = "dtm/";

[[nodiscard]] constexpr bool is_dtm_key(std::string_view key) {
  return key.starts_with(dtm_key_prefix);
}

}  // namespace stepd::engine
