#pragma once

#include <cstddef>

namespace stepd::contained {

/// How far the host functions of ABI 1.0 reach.
[[nodiscard]] std::size_t oldest_table_bytes();

}  // namespace stepd::contained
