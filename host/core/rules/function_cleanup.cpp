#include "host/core/rules/function_cleanup.hpp"

#include <utility>

#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"

namespace stepd::engine {

bool may_clean_up(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  return is_function(job, step) && state.children.spawned_in_row != 0 && !job.is_forced &&
         state.cleanup == CleanupStage::none && !state.has_returned &&
         !std::holds_alternative<Parked>(state.condition);
}

StepMoved before_cleanup(const JobState& job, StepMoved entry) {
  entry.to = Ready{};
  if (job.steps[entry.step].children.open) entry.to = Suspended{{.children = ChildWait{}}};
  entry.attempts = 0;
  entry.resuming = false;
  return entry;
}

StepMoved after_cleanup(const JobState& job, StepMoved entry) {
  const Cause cause = job.cause.value_or(Cause{});
  const bool is_cause = cause.kind == Cause::Kind::step_abandoned && cause.step == entry.step;
  entry.to = Abandoned{is_cause ? AbandonReason::failed : AbandonReason::turned_back, cause.error};
  entry.resuming = false;
  return entry;
}

HiddenEffect failed_cleanup(const JobState& job, StepIndex step, const Error& error) {
  return {.step = step,
          .fact = "the clean-up of " + job.definition->steps[step].type + " has failed (" +
                  error.code + (error.message.empty() ? "" : ": ") + error.message +
                  "), so what it releases may still be held"};
}

void skip_cleanups(Entries& entries, const JobState& job) {
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    if (!awaits_cleanup(job, step) || std::holds_alternative<Stopping>(state.condition)) continue;
    entries.emplace_back(is_in_call(state)
                             ? moved(job, step, Stopping{state.last_call, StopCause::cancel})
                             : after_cleanup(job, moved(job, step, Ready{})));
  }
}

std::optional<Reason> reason_of_cleanup(const JobState& job) {
  for (const StepIndex step : job.progress.active) {
    if (!runs_function_cleanup(job, step)) continue;
    return Reason{.code = "cleaning_up",
                  .message = "the function " + job.definition->steps[step].type +
                             " runs its clean-up before its compensations; to go on without it: "
                             "stepctl job cancel " +
                             to_text(job.id) + " --force"};
  }
  return std::nullopt;
}

}  // namespace stepd::engine
