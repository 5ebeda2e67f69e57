#pragma once

#include <cstddef>

#include "model/outcome.hpp"

namespace stepd::flow {

/// One call of a loop starts no more than this, and leaves the rest to the next call (D14).
inline constexpr std::size_t started_bytes_max = std::size_t{8} << 20U;

/// Estimates the memory that starting a body or an undo takes.
[[nodiscard]] std::size_t spawn_bytes(const engine::Spawn& spawn);

}  // namespace stepd::flow
