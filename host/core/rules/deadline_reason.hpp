#pragma once

#include <optional>

#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "host/core/rules/why.hpp"

namespace stepd::engine {

/// Says what the job's deadline or timeout still means for it.
[[nodiscard]] inline std::optional<Reason> reason_of_deadline(const JobState& job) {
  const auto deadline = deadline_of(job);
  if (!deadline || job.backward || job.ending || !requests_awaited_at_end(job).empty()) return {};
  if (is_in_overtime(job)) {
    return Reason{"", "timeout",
                  "its timeout has passed, but a wait may have ended in time; the body ends once "
                  "its steps or its function have run again",
                  std::nullopt};
  }
  if (job.deadline_passed) return {};
  if (may_time_out(job)) {
    return Reason{"", "timeout", "its body rolls back unless it ends by its timeout", deadline};
  }
  return Reason{"", "deadline", "the job rolls back unless it succeeds by its deadline", deadline};
}

}  // namespace stepd::engine
