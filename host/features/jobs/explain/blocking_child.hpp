#pragma once

#include <vector>

#include "host/core/rules/why.hpp"
#include "host/features/scope.hpp"

namespace stepd::http {

/// `engine::why`, and after the reason of each step that waits for bodies, the reason of the step
/// inside them that holds it up: a parked one first, then one that fails, else the oldest (O2). It
/// reads at most 200 jobs. Of the jobs that a step has started itself, the first that waits for its
/// start time or a permit is reported likewise. Waits for permits come with their semaphores.
[[nodiscard]] std::vector<engine::Reason> why_with_bodies(const Scope& scope,
                                                          const engine::JobState& job,
                                                          const engine::Mail& mail);

}  // namespace stepd::http
