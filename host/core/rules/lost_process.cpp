#include "host/core/rules/lost_process.hpp"

#include <chrono>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

/// A plugin's own request timeout is unknown. This is the default of HTTP steps and programs.
constexpr Duration wait_after_kill = std::chrono::seconds(30);

/// Of several calls that do not stop, the first is killed, and that interrupts the others.
bool was_killed_while_stopping(const StepState& step, const Outcome& outcome) {
  if (is_pool_build(step.module)) return false;
  if (outcome.kind == OutcomeKind::interrupted) {
    return std::holds_alternative<Stopping>(step.condition) &&
           text::child(outcome.error.details.view(), "killed") == "true";
  }
  // A budget's error replaces that of the kill. A call that was stopped by its budget and itself
  // reports an unknown effect has hung up on a request, so it needs the same wait.
  return outcome.kind == OutcomeKind::effect_unknown &&
         (outcome.error.code == "killed" || outcome.error.code == "over_budget");
}

bool has_lost_process(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::lost || outcome.kind == OutcomeKind::crashed ||
         outcome.kind == OutcomeKind::interrupted || outcome.is_suspect;
}

/// A call that obeys its timeout or heartbeat timeout hangs up on its request. One that reports an
/// unknown effect has got no answer either.
bool was_cut_short(const StepState& step, const Outcome& outcome) {
  if (outcome.kind == OutcomeKind::timed_out || outcome.kind == OutcomeKind::effect_unknown) {
    return true;
  }
  const auto* stopping = std::get_if<Stopping>(&step.condition);
  if (stopping == nullptr || outcome.no_effect) return false;
  return (stopping->cause == StopCause::timed_out || stopping->cause == StopCause::silent) &&
         (outcome.kind == OutcomeKind::cancelled || outcome.kind == OutcomeKind::retry);
}

bool is_users_saga_step(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const StepTypeSnapshot& type = known_snapshot(job, step);
  if (type.kind != StepKind::saga || type.is_function || is_run_by_host(job, step)) return false;
  const bool is_connector = job.steps[step].request_timeout != Duration{} ||
                            catalogue.connectors.contains(job.definition->steps[step].type);
  return !is_connector && !only_reads(job, step);
}

}  // namespace

void note_lost_process(StepMoved& entry, const JobState& job, const Outcome& outcome,
                       const Rulebook& rules) {
  const StepState& step = job.steps[entry.step];
  if (step.phase != Phase::execute || outcome.kind == OutcomeKind::succeeded) return;
  const bool was_killed = was_killed_while_stopping(step, outcome);
  if (!was_killed && !has_lost_process(outcome) && !was_cut_short(step, outcome)) return;
  if (!is_users_saga_step(job, entry.step, rules.catalogue)) return;
  if (was_killed) {
    entry.unanswered =
        Unanswered{.due = {rules.now + wait_after_kill, wait_after_kill}, .of_execute = true};
  } else if (!entry.unanswered) {
    entry.unanswered = Unanswered{.of_execute = true, .is_waited_out = true};
  }
}

}  // namespace stepd::engine
