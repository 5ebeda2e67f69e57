#include <algorithm>
#include <variant>

#include "base/json/json_cursor.hpp"
#include "host/core/definition/step_graph.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/rules/step_bodies.hpp"

/// These functions answer questions about a job's state. `job_state.cpp` builds that state.
namespace stepd::engine {
namespace {

/// A step with bodies passes on the error of one of them, whatever its own effect is by then.
bool has_ended_cleanly(const JobState& job, StepIndex step, const Cause& cause) {
  const StepState& state = job.steps[step];
  if (std::holds_alternative<Left>(state.condition) || state.children.requests_due) return false;
  if (state.unanswered && state.effect != Effect::done) return false;
  if (job.definition->steps[step].flow || is_function(job, step)) return true;
  if (step != cause.step) {
    return state.effect != Effect::possible || std::holds_alternative<Compensated>(state.condition);
  }
  const auto* abandoned = std::get_if<Abandoned>(&state.condition);
  return abandoned != nullptr && abandoned->reason == AbandonReason::refused &&
         state.effect == Effect::none;
}

/// The job has rolled back for one of its `expected_errors`, and nothing is left or in doubt (P16).
bool has_ended_as_expected(const JobState& job) {
  if (!job.cause || job.cause->kind != Cause::Kind::step_abandoned ||
      std::ranges::count(job.definition->expected_errors, job.cause->error.code) == 0) {
    return false;
  }
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (!has_ended_cleanly(job, step, *job.cause)) return false;
  }
  return true;
}

}  // namespace

const StepTypeSnapshot* snapshot(const JobState& job, StepIndex step) {
  const auto late = job.late_snapshots.find(step);
  if (late != job.late_snapshots.end()) return &late->second;
  const StepDefinition& definition = job.definition->steps[step];
  return definition.snapshot ? &*definition.snapshot : nullptr;
}

bool is_instance(const JobState& job) {
  return job.definition->message && job.definition->message->instance;
}

bool is_prepared(const JobState& job) {
  const auto step = transaction_of(*job.definition);
  return step && !job.backward && !job.settled &&
         !std::holds_alternative<Succeeded>(job.steps[*step].condition);
}

std::optional<TimePoint> deadline_of(const JobState& job) {
  if (!job.definition->deadline || is_prepared(job)) return std::nullopt;
  if (job.gate == Gate::start_time) return std::nullopt;
  return job.begun_at + *job.definition->deadline;
}

std::optional<JobId> undone_job(const JobDefinition& definition) {
  const auto& origin = definition.origin;
  return origin && origin->kind == Origin::Kind::undo ? std::optional(origin->job) : std::nullopt;
}

std::uint32_t branch_of(const JobState& job, StepIndex step) {
  const std::optional<Choice>& choice = job.steps[step].choice;
  return choice ? choice->branch.value_or(0) : 0;
}

bool has_passed_own_pivot(const JobState& job) {
  if (!job.past_pivot || !job.definition->enclosure || job.ending) return job.past_pivot;
  const auto pivot = pivot_of(job.definition->steps);
  return pivot && std::holds_alternative<Succeeded>(job.steps[*pivot].condition);
}

SettledState end_state_of(const JobState& job) {
  if (job.ending) return job.ending->state;
  if (!job.backward) return SettledState::succeeded;
  const auto is_left = [](const StepState& step) {
    return std::holds_alternative<Left>(step.condition);
  };
  if (job.cause && job.cause->kind == Cause::Kind::transaction) return SettledState::discarded;
  if (std::ranges::any_of(job.steps, is_left)) return SettledState::failed;
  if (job.cause && job.cause->kind == Cause::Kind::cancel) return SettledState::cancelled;
  // An undo that finds nothing left to undo has done what was asked.
  const bool undoes = job.cause && job.cause->kind == Cause::Kind::undo;
  const bool has_undone = std::ranges::any_of(job.steps, [](const StepState& step) {
    return std::holds_alternative<Compensated>(step.condition) && step.effect != Effect::none;
  });
  return undoes || has_undone ? SettledState::compensated : SettledState::failed;
}

const text::JsonText& args_of(const JobState& job, StepIndex step) {
  const text::JsonText& resolved = job.steps[step].args;
  return resolved.empty() ? job.definition->steps[step].args : resolved;
}

bool failed_after_commit(const JobState& job) {
  if (job.settled != SettledState::failed && job.settled != SettledState::compensated) return false;
  const JobDefinition& definition = *job.definition;
  return (definition.transaction || definition.from_outbox) && !undone_job(definition) &&
         !has_ended_as_expected(job);
}

bool leaves_period_open(const JobState& job) {
  if (job.settled != SettledState::failed && job.settled != SettledState::compensated) return false;
  const JobDefinition& definition = *job.definition;
  return definition.admission && definition.admission->schedule && !undone_job(definition) &&
         !text::child(definition.tags.view(), "previous_run_at").empty() &&
         !has_ended_as_expected(job);
}

bool can_reuse_keys(const JobState& job) {
  const auto is_spent = [](const StepState& step) {
    return std::holds_alternative<Compensated>(step.condition) ||
           std::holds_alternative<Left>(step.condition) || step.children.spawned_in_row != 0;
  };
  return job.definition->message && !job.definition->key_root.empty() &&
         job.settled != SettledState::succeeded && std::ranges::none_of(job.steps, is_spent);
}

bool needs_compensation(const JobState& job, StepIndex step) {
  const StepTypeSnapshot* type = snapshot(job, step);
  return type && type->kind == StepKind::saga && job.steps[step].effect != Effect::none;
}

}  // namespace stepd::engine
