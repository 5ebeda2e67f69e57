#pragma once

#include "host/core/rules/job_state.hpp"

namespace stepd::engine {

/// Asserts that a newly decided entry may be applied to the job as it is now (D8). The beliefs
/// restate the rules independently of the code that decides. They are not for entries that are
/// read from a store, whose journal may be trimmed (D6).
void assert_may_apply(const JobState& job, const Entry& entry);

}  // namespace stepd::engine
