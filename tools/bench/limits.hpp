#pragma once

#include <string>
#include <vector>

#include "tools/bench/measures.hpp"

namespace stepd::bench {

/// Queues, limits, schedules and fairness among tenants.
[[nodiscard]] std::vector<Figure> measure_limits(const Plan& plan, void (*say)(const std::string&));

}  // namespace stepd::bench
