#pragma once

#include <algorithm>
#include <optional>
#include <variant>
#include <vector>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/queues_and_limits.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/resolution.hpp"

/// These timers fire before the engine starts a job's calls or sets the job aside.
namespace stepd::engine {

/// A job that was loaded or admitted in this turn has no timer for its deadline yet, and would
/// start a call after it (A5, E14).
inline std::optional<TimePassed> missed_deadline(ActiveJob& active, Now now,
                                                 const ClockLeaps& leaps) {
  const JobState& job = active.state();
  const std::optional<TimePoint> deadline = deadline_of(job);
  if (!deadline || now.wall < *deadline || job.deadline_passed || job.backward) return {};
  const auto is_ready = [&job](StepIndex step) {
    return std::holds_alternative<Ready>(job.steps[step].condition);
  };
  if (std::ranges::none_of(job.progress.active, is_ready)) return {};
  active.reset_timers(now, leaps, false);
  if (!active.over(now).deadline) return {};
  return TimePassed{.steps = {}, .deadline = true};
}

/// The job's queue has no concurrency, and no schedule keeps another job behind it either.
inline bool is_only_paced(const JobDefinition& job, const QueuesAndLimits& queues) {
  if (!job.admission || schedule_held_by(job)) return false;
  const SemaphoreDefinition* queue = queues.queue(job.tenant, job.admission->queue);
  return queue != nullptr && queue->policy.overall.concurrency == 0 &&
         queue->policy.per_key.concurrency == 0;
}

/// Records the doubts of this turn, except about requests that nobody needs to wait for.
inline void record_doubts(ActiveJob& active, const QueuesAndLimits& queues) {
  const JobState& job = active.state();
  const JobDefinition& definition = *job.definition;
  for (const Notice& doubt : doubts_after(job, active.draft().entries)) {
    const bool is_harmless = doubt.code == NoticeCode::continued_in_doubt && !job.deferred &&
                             !has_effective_finally(job) &&
                             (!definition.parent || definition.from_outbox) &&
                             is_only_paced(definition, queues);
    if (!is_harmless) active.add_notice(doubt);
  }
}

/// A queue without a concurrency keeps no job behind another, so nobody needs its jobs to wait out
/// their requests (C8). A child job still waits, because its parent may rely on that.
inline std::optional<TimePassed> needless_request_waits(const JobState& job,
                                                        const QueuesAndLimits& queues) {
  const JobDefinition& definition = *job.definition;
  const auto awaited = requests_awaited_at_end(job);
  if (awaited.empty() || !is_only_paced(definition, queues)) return {};
  if ((!job.ending && has_effective_finally(job)) ||
      (definition.parent && !definition.from_outbox)) {
    return {};
  }
  TimePassed passed;
  passed.steps.resize(awaited.size());
  std::ranges::transform(awaited, passed.steps.begin(), &RunningRequest::step);
  return passed;
}

}  // namespace stepd::engine
