#include <algorithm>
#include <variant>

#include "host/core/rules/job_state.hpp"
#include "host/core/rules/multi_wait.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/why.hpp"

namespace stepd::engine {

JobWord word_of(const JobState& job) {
  if (job.settled) {
    switch (*job.settled) {
      case SettledState::succeeded:
        return JobWord::succeeded;
      case SettledState::compensated:
        return JobWord::compensated;
      case SettledState::failed:
        return JobWord::failed;
      case SettledState::cancelled:
        return JobWord::cancelled;
      case SettledState::discarded:
        return JobWord::discarded;
    }
  }
  // Clients take any other word as proof that the transaction is decided, so this comes first.
  if (is_prepared(job)) return JobWord::prepared;
  if (job.quarantine) return JobWord::parked;
  if (job.paused) return JobWord::paused;
  bool parked = false;
  bool waiting = false;
  bool moving = false;
  for (const StepIndex step : job.progress.active) {
    const StepCondition& condition = job.steps[step].condition;
    parked = parked || std::holds_alternative<Parked>(condition);
    waiting = waiting || std::holds_alternative<Retrying>(condition) ||
              std::holds_alternative<Suspended>(condition);
    moving = moving || std::holds_alternative<Ready>(condition) ||
             std::holds_alternative<Running>(condition) ||
             std::holds_alternative<Stopping>(condition);
  }
  if (parked && !moving && !waiting) return JobWord::parked;
  if (job.backward) return JobWord::compensating;
  waiting = waiting || job.progress.broods_open != 0;
  if (moving && job.gate) return JobWord::waiting;
  if (moving) return job.calls == 0 ? JobWord::queued : JobWord::running;
  // A function holds its other results back only for operations that are not `waiting` (E13).
  if (waiting && is_multi_wait(*job.definition) && has_ended_at_first_event(job)) {
    return JobWord::running;
  }
  return waiting || !requests_awaited_at_end(job).empty() ? JobWord::waiting : JobWord::running;
}

JobWord word_of(const JobState& job, const JobHead& head) {
  const JobWord word = word_of(job);
  const bool is_idle = word == JobWord::queued || word == JobWord::running;
  if (!is_idle || head.word != JobWord::waiting) return word;
  return std::ranges::any_of(job.steps, is_in_call) ? word : JobWord::waiting;
}

}  // namespace stepd::engine
