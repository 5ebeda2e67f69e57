#pragma once

#include <span>
#include <string>

#include "model/record.hpp"

namespace stepd::storage {

/// The names under which a delivery's instance, observers or early letters may be stored.
[[nodiscard]] inline std::span<const std::string> names_of(const engine::Delivery& to) {
  if (to.spellings.empty()) return {&to.name, 1};
  return to.spellings;
}

}  // namespace stepd::storage
