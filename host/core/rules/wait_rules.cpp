#include "host/core/rules/wait_rules.hpp"

#include <algorithm>

#include "base/json/json_cursor.hpp"
#include "base/time/zoned_time.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/multi_wait.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/flow.hpp"

namespace stepd::engine {
namespace {

Occurrence awaited_instant(const JobState& job, StepIndex step) {
  const std::string_view time = text::child(args_of(job, step).view(), "time");
  if (!time.starts_with('"')) return possibly_past;  // It is not resolved yet.
  const auto parsed = text::parse_zoned_time(text::unquoted(time)).time;
  return parsed ? Occurrence{.at = parsed->instant()} : not_occurred;
}

bool has_body_that_may_wait(const StepDefinition& step) {
  return std::ranges::any_of(body_jobs(step), [](const auto* job) { return may_wait(*job); });
}

bool has_until(const StepDefinition& step) {
  const auto repeats = [](const Branch& branch) { return branch.until.has_value(); };
  return std::ranges::any_of(step.flow->branches, repeats);
}

/// Only the function's operations tell whether it waits or works.
bool awaits_operations(const JobState& job, StepIndex step) {
  return is_function(job, step) && job.progress.active.contains(step) &&
         job.steps[step].children.spawned_in_row != 0;
}

bool has_only_waits_left(const JobState& job) {
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    const StepDefinition& definition = job.definition->steps[step];
    if (definition.is_finally || awaits_operations(job, step)) continue;
    const bool is_left =
        std::holds_alternative<Pending>(job.steps[step].condition) || job.steps[step].children.open;
    if (job.progress.active.contains(step) ? !may_end_by_wait(definition)
                                           : is_left && !only_waits(definition)) {
      return false;
    }
  }
  return !job.gate && may_wait(*job.definition);
}

/// A wait for an event counts only if `are_waits_stored`, because the store may have its event.
/// A call of stepd.flow reports that its bodies are too late by the key of its wait.
bool has_missed_timeout(const JobState& job, bool are_waits_stored) {
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    const StepCondition& condition = job.steps[step].condition;
    const auto* suspended = std::get_if<Suspended>(&condition);
    if (std::holds_alternative<Parked>(condition)) return true;
    const bool has_failed =
        std::holds_alternative<Retrying>(condition) && job.steps[step].attempts != 0;
    if ((has_failed || missing_type_of(job.steps[step])) && is_function(job, step)) return true;
    if (!is_wait(job.definition->steps[step])) {
      if (suspended != nullptr && suspended->wait.key == timed_out_code) return true;
    } else if (are_waits_stored || suspended == nullptr || !suspended->wait.takes_event) {
      if (end_of_wait(job, step).value_or(possibly_past).at > deadline_of(job)) return true;
    }
  }
  return false;
}

/// The step waits for its bodies, and has not compared them with the timeout.
bool sleeps_through_timeout(const StepState& step) {
  const auto* suspended = std::get_if<Suspended>(&step.condition);
  return suspended != nullptr && suspended->wait.children && !suspended->wait.due &&
         !step.has_returned;
}

}  // namespace

bool is_wait(const StepDefinition& step) {
  return is_event_wait(step) || step.type == "wait.sleep" || step.type == "wait.until";
}

bool is_event_wait(const StepDefinition& step) {
  return step.type == event_step_type || step.type == multi_wait_type;
}

bool contains_wait(const StepDefinition& step) {
  if (!step.flow) return is_wait(step);
  return std::ranges::any_of(body_jobs(step), [](const auto* job) { return contains_wait(*job); });
}

bool contains_wait(const JobDefinition& job) {
  return std::ranges::any_of(job.steps, [](const auto& step) { return contains_wait(step); });
}

bool only_waits(const StepDefinition& step) {
  if (!step.flow) return is_wait(step) && step.snapshot && !step.compensation;
  return !has_until(step) && std::ranges::all_of(body_jobs(step), [](const JobDefinition* job) {
    return std::ranges::all_of(job->steps, only_waits);
  });
}

bool may_wait(const JobDefinition& job) {
  return std::ranges::any_of(job.steps, [](const StepDefinition& step) {
    if (step.flow) return has_body_that_may_wait(step);
    return is_wait(step) || !step.snapshot || step.snapshot->is_function;
  });
}

bool may_end_by_wait(const StepDefinition& step) {
  return only_waits(step) || (step.flow && !has_until(step) && has_body_that_may_wait(step));
}

bool inherits_timeout(const JobState& job, StepIndex step, const JobDefinition& body) {
  return may_time_out(job) && !job.backward && !is_cleanup(body) &&
         (is_function(job, step) || may_end_by_wait(job.definition->steps[step])) &&
         !std::ranges::all_of(body.steps, only_waits);
}

std::optional<Occurrence> end_of_wait(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  const std::string& type = job.definition->steps[step].type;
  if (std::holds_alternative<Pending>(state.condition)) return possibly_past;
  if (std::holds_alternative<Parked>(state.condition)) return not_occurred;
  if (std::holds_alternative<Skipped>(state.condition)) return std::nullopt;
  const bool is_multi = is_multi_wait(*job.definition);
  const bool counts_first = is_multi && has_ended_at_first_event(job);
  const bool lingers = is_multi && std::holds_alternative<Suspended>(state.condition);
  if (counts_first || (!state.ended_waits.empty() && !lingers)) {
    const std::optional<TakenEvent>& event =
        (counts_first ? state.ended_waits.front() : state.ended_waits.back()).event;
    if (!event) return Occurrence{.at = state.wait_ended_at};
    return Occurrence{.at = event->at, .event = event->number.value};
  }
  const bool is_active = job.progress.active.contains(step);
  if (type == "wait.until" && (is_active || state.effect == Effect::done)) {
    return awaited_instant(job, step);
  }
  if (!is_active) return std::nullopt;
  if (const auto* suspended = std::get_if<Suspended>(&state.condition)) {
    return suspended->wait.due ? Occurrence{.at = suspended->wait.due->at} : not_occurred;
  }
  return is_event_wait(job.definition->steps[step]) ? possibly_past : not_occurred;
}

std::vector<const TakenEvent*> events_of(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  if (!is_event_wait(job.definition->steps[step])) return {};
  return std::holds_alternative<Succeeded>(state.condition) ? held_events(job, step)
                                                            : std::vector<const TakenEvent*>{};
}

std::vector<const TakenEvent*> held_events(const JobState& job, StepIndex step) {
  std::span<const EndedWait> waits = job.steps[step].ended_waits;
  if (!waits.empty() && !is_multi_wait(*job.definition)) waits = waits.last(1);
  std::vector<const TakenEvent*> events;
  for (const EndedWait& wait : waits) {
    if (wait.event) events.push_back(&*wait.event);
  }
  return events;
}

std::optional<EventNumber> event_of(const JobState& job, StepIndex step) {
  const auto events = events_of(job, step);
  return events.empty() ? std::nullopt : std::optional(events.front()->number);
}

bool is_in_overtime(const JobState& job) {
  return job.deadline_passed && !job.backward && !job.settled && !job.cancel_wanted &&
         may_time_out(job);
}

bool is_overtime_due(const JobState& job) {
  return is_in_overtime(job) &&
         (has_missed_timeout(job, true) || std::ranges::any_of(job.steps, sleeps_through_timeout));
}

std::optional<Entries> grant_overtime(const JobState& job, const Rulebook& rules) {
  if (rules.simulates_waits || !has_only_waits_left(job)) return std::nullopt;
  if (has_missed_timeout(job, job.deadline_passed || job.last_at < rules.now)) return std::nullopt;
  Entries entries;
  if (!job.deadline_passed) entries.emplace_back(DeadlinePassed{});
  for (const StepIndex step : job.progress.active) {
    const StepState& state = job.steps[step];
    const bool needs_check =
        !job.deadline_passed && is_function(job, step) && !is_in_call(state) && !state.has_returned;
    if (needs_check || sleeps_through_timeout(state)) {
      entries.emplace_back(moved(job, step, Ready{}));
    }
  }
  return entries;
}

/// A check that has found a result suspends for a time alone, which a turn never does.
Overtime overtime_after(const JobState& job, const StepMoved& entry) {
  const StepState& step = job.steps[entry.step];
  if (std::holds_alternative<Stopping>(entry.to)) return step.overtime;
  if (!is_in_overtime(job) || !is_function(job, entry.step) || step.has_returned) {
    return Overtime::none;
  }
  if (const auto* suspended = std::get_if<Suspended>(&entry.to)) {
    return suspended->wait.due && !suspended->wait.children ? Overtime::turn : Overtime::check;
  }
  return step.overtime == Overtime::none ? Overtime::check : step.overtime;
}

Duration timeout_of_turn(const JobState& job, Duration own) {
  if (own != Duration{} || !may_time_out(job)) return own;
  return job.definition->deadline.value_or(Duration{}) + std::chrono::minutes(1);
}

}  // namespace stepd::engine
