#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "model/enumerators.hpp"
#include "storage/store.hpp"

namespace stepd::storage {

/// Returns the stored number of the DeadReason with this name. For any other text, it returns a
/// number that no letter has.
[[nodiscard]] inline std::int64_t dead_reason_number(std::string_view name) {
  const auto& names = engine::enumerators<DeadReason>;
  return std::ranges::find(names, name) - names.begin();
}

}  // namespace stepd::storage
