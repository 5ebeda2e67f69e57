#pragma once

#include <cstddef>
#include <string_view>

#include "base/json/json_check.hpp"

namespace stepd::plugin {

/// Says whether a stream takes this text as a chunk.
[[nodiscard]] inline bool is_chunk(std::string_view json) {
  constexpr std::size_t bytes_max = 64U << 10U;
  constexpr std::size_t depth_max = 32;
  return !json.empty() && json.size() <= bytes_max && !text::find_fault(json, depth_max);
}

}  // namespace stepd::plugin
