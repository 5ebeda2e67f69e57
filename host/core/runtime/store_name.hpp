#pragma once

#include "model/id.hpp"

namespace stepd::runtime {

/// From the system's own source of chance. Throws std::system_error.
[[nodiscard]] engine::StoreName random_store_name();

}  // namespace stepd::runtime
