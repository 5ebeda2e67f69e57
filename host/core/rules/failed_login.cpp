#include "host/core/rules/failed_login.hpp"

#include <algorithm>
#include <chrono>

#include "host/core/rules/rules.hpp"
#include "model/flow.hpp"
#include "model/http_connection.hpp"

namespace stepd::engine {

bool is_failed_login(const JobState& job, StepIndex step, const Error& error) {
  return reports_failed_login(job.definition->steps[step].type, error.details);
}

bool waits_for_login(const JobState& job, StepIndex step, const Error& error) {
  if (!is_failed_login(job, step, error)) return false;
  const StepDefinition& definition = job.definition->steps[step];
  if (definition.retry.attempts_max) return false;
  const auto takes_it = [&](const CatchFilter& filter) { return matches(filter, error.code); };
  const std::optional<Enclosure>& enclosure = job.definition->enclosure;
  return !enclosure || std::ranges::none_of(enclosure->catches, takes_it);
}

Duration login_backoff(const JobState& job, StepIndex step) {
  constexpr Duration shortest = std::chrono::milliseconds(100);
  constexpr Duration longest = std::chrono::minutes(1);
  const RetryPolicy& policy = known_snapshot(job, step).retry;
  return std::clamp(backoff(policy, job.steps[step].calls, {job.id, step}), shortest,
                    std::max(longest, policy.initial));
}

}  // namespace stepd::engine
