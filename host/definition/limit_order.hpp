#pragma once

#include <string>
#include <string_view>
#include <tuple>

#include "host/definition/semaphore_definition.hpp"

namespace stepd::engine {

/// Of the limits that match a call, the one with the lowest rank applies (L1). The rank borrows
/// `name`.
[[nodiscard]] inline auto limit_rank(const SemaphoreDefinition& limit, std::string_view name) {
  const bool is_prefix = limit.step.ends_with('*');
  return std::tuple(-(std::ssize(limit.step) - (is_prefix ? 1 : 0)), is_prefix, !limit.condition,
                    name);
}

}  // namespace stepd::engine
