#include "host/core/rules/entry_assertions.hpp"

#include <algorithm>
#include <variant>

#include "host/core/rules/body_rules.hpp"
#include "host/core/rules/function_cleanup.hpp"
#include "model/assertion.hpp"

namespace stepd::engine {
namespace {

template <typename... Conditions>
bool is_one_of(const StepCondition& condition) {
  return (std::holds_alternative<Conditions>(condition) || ...);
}

void assert_may_execute(const JobState& job, StepIndex step) {
  assert_that(!job.backward || awaits_cleanup(job, step), job.id,
              "only a function's clean-up is executed while a job rolls back");
  assert_that(job.steps[step].cleanup != CleanupStage::check || !job.steps[step].children.open,
              job.id, "a function cleans up only after its operations have stopped");
  const auto is_done = [&job](StepIndex before) {
    return is_one_of<Succeeded, Skipped>(job.steps[before].condition);
  };
  assert_that(!job.ending || job.definition->steps[step].is_finally, job.id,
              "only finally is executed once the outcome is fixed");
  assert_that(job.ending || std::ranges::all_of(job.definition->steps[step].after, is_done), job.id,
              "a step is executed only after all steps that it follows");
  assert_that(!awaits_skipped_bodies(job, step), job.id,
              "a step is executed only after the bodies of the steps that it follows");
  assert_that(job.steps[step].effect != Effect::done, job.id,
              "a step that has taken effect is not executed again");
  assert_that(job.definition->steps[step].condition.empty() || job.steps[step].choice.has_value(),
              job.id, "a step is executed only after its condition was evaluated");
}

void assert_may_compensate(const JobState& job, StepIndex step) {
  assert_that(job.backward, job.id, "a step is compensated only while its job rolls back");
  assert_that(job.progress.successors_open[step] == 0, job.id,
              "a compensation begins only after those of all later steps");
  assert_that(!job.steps[step].children.open || job.steps[step].calls != 0, job.id,
              "a compensation begins only after the step's child jobs have settled");
}

void assert_entry(const JobState& job, const CallStarted& entry) {
  const StepState& step = job.steps[entry.step];
  assert_that(is_one_of<Ready>(step.condition) && step.phase == entry.phase, job.id,
              "a call starts only for a step that is ready for its phase");
  assert_that(entry.call == job.calls + 1, job.id, "the calls of a job are numbered in order");
  assert_that(!job.paused, job.id, "no call starts while a job is paused");
  if (transaction_of(*job.definition) == entry.step) return;
  assert_that(!is_prepared(job), job.id, "no step runs before its transaction is committed");
  assert_that(!job.gate, job.id, "no step runs before its job's start time and permits");
  if (entry.phase == Phase::execute) assert_may_execute(job, entry.step);
  if (entry.phase == Phase::compensate) assert_may_compensate(job, entry.step);
}

void assert_entry(const JobState& job, const CallEnded& entry) {
  const StepState& step = job.steps[entry.step];
  assert_that(is_in_call(step) && step.last_call == entry.call, job.id,
              "only the call under way can end");
}

void assert_entry(const JobState& job, const StepMoved& entry) {
  const StepState& step = job.steps[entry.step];
  assert_that(!is_one_of<Compensated, Left>(step.condition), job.id,
              "a step that is compensated or left stays so");
  assert_that(job.backward || !is_one_of<Succeeded, Skipped>(step.condition), job.id,
              "a step that has succeeded or is skipped changes only in a rollback");
  assert_that(step.effect != Effect::done || entry.effect == Effect::done, job.id,
              "an effect that is done is not forgotten");
  assert_that(job.backward || !is_one_of<Compensated, Left>(entry.to), job.id,
              "a step is compensated or left only while its job rolls back");
}

void assert_entry(const JobState& job, const TurnedBack& /*entry*/) {
  assert_that(!job.backward, job.id, "a job begins its rollback once");
  assert_that(!has_passed_own_pivot(job), job.id, "a job does not roll back past its pivot");
}

void assert_entry(const JobState& job, const Settled& entry) {
  const bool has_rolled_back = end_state_of(job) != SettledState::succeeded;
  assert_that((entry.state == SettledState::succeeded) != has_rolled_back, job.id,
              "a job succeeds exactly if it has not rolled back");
  for (StepIndex index = 0; index < job.steps.size(); ++index) {
    const StepState& step = job.steps[index];
    assert_that(!step.children.open, job.id, "a job settles after its child jobs");
    if (!has_rolled_back) {
      assert_that(is_one_of<Succeeded, Skipped>(step.condition), job.id,
                  "a job succeeds only when each step has succeeded or is skipped");
      continue;
    }
    const bool has_nothing_to_undo =
        is_one_of<Succeeded, Skipped, Abandoned, Never>(step.condition) &&
        !needs_compensation(job, index);
    assert_that(has_nothing_to_undo || is_one_of<Compensated, Left>(step.condition), job.id,
                "a rollback ends only when each effect is compensated or left");
  }
}

}  // namespace

void assert_may_apply(const JobState& job, const Entry& entry) {
  assert_that(!job.settled, job.id, "a settled job does not change");
  std::visit(
      [&job](const auto& each) {
        if constexpr (requires { assert_entry(job, each); }) assert_entry(job, each);
      },
      entry);
}

}  // namespace stepd::engine
