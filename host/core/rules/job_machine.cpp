#include "host/core/rules/job_machine.hpp"

#include <algorithm>

#include "base/time/span.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/rules/function_cleanup.hpp"
#include "host/core/rules/lost_process.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/wait_rules.hpp"
#include "model/built_in_operation.hpp"
#include "model/damage.hpp"
#include "model/submit_child.hpp"

namespace stepd::engine {
namespace {

/// The number of the call a step is in the middle of.
std::optional<std::uint64_t> call_under_way(const StepState& step) {
  if (const auto* running = std::get_if<Running>(&step.condition)) return running->call;
  if (const auto* stopping = std::get_if<Stopping>(&step.condition)) return stopping->call;
  return std::nullopt;
}

std::optional<StepIndex> step_in_call(const JobState& job, std::uint64_t call) {
  for (const StepIndex step : job.progress.active) {
    if (call_under_way(job.steps[step]) == call) return step;
  }
  return std::nullopt;
}

Outcome gone_with_host(bool crashed) {
  if (crashed) {
    return {.kind = OutcomeKind::crashed,
            .error = {"crashed", "the call ended the process it ran in", {}}};
  }
  return {.kind = OutcomeKind::lost,
          .error = {"lost", "the host ended while the call was under way", {}}};
}

struct Decide {
  const JobState& job;
  const Rulebook& rules;

  Decision operator()(const CallTooLong& event) const {
    const auto step = step_in_call(job, event.call);
    if (step && event.is_stuck) {
      // A source's call waits for messages.
      if (job.steps[*step].attention || job.definition->is_own) {
        return Ignored{Ignored::Why::no_change};
      }
      return Entries{AttentionRaised{*step}};
    }
    if (!step || !std::holds_alternative<Running>(job.steps[*step].condition)) {
      return Ignored{Ignored::Why::late_report};
    }
    const StopCause cause = event.silent ? StopCause::silent : StopCause::timed_out;
    return Entries{moved(job, *step, Stopping{event.call, cause})};
  }

  Decision operator()(const TimePassed& event) const {
    Entries entries;
    if (event.start && job.gate == Gate::start_time) return Entries{Admitted{Gate::start_time}};
    if (event.deadline && ((!job.deadline_passed && !job.backward) || is_overtime_due(job))) {
      deadline(entries);
    } else {
      for (const StepIndex step : event.steps) wake(entries, step, event.time_out);
    }
    if (entries.empty()) return Ignored{Ignored::Why::nothing_due};
    return entries;
  }

  /// One call at a time: what becomes of the next may depend on it. Ask again until ignored.
  Decision operator()(const HostGone& event) const {
    for (const StepIndex step : job.progress.active) {
      const auto call = call_under_way(job.steps[step]);
      if (!call || event.alive.contains(*call)) continue;
      return call_over(job, step, gone_with_host(event.crashed.contains(*call)), rules);
    }
    return Ignored{Ignored::Why::no_change};
  }

  Decision operator()(const RecordRefused&) const {
    Entries entries;
    const Error error{
        "not_stored", "the store does not take the record of this job's last turn", {}};
    for (const StepIndex step : job.progress.active) {
      if (std::holds_alternative<Parked>(job.steps[step].condition)) continue;
      StepMoved entry = moved(job, step, Parked{ParkReason::not_stored, error});
      if (call_under_way(job.steps[step])) {
        if (entry.effect == Effect::none && !only_reads(job, step)) entry.effect = Effect::possible;
        entry.in_doubt = true;
        note_unanswered(entry, job, {.kind = OutcomeKind::lost}, rules.now);
        note_lost_process(entry, job, {.kind = OutcomeKind::lost}, rules);
        entry.resuming = false;
      }
      entries.push_back(std::move(entry));
    }
    if (entries.empty()) return Ignored{Ignored::Why::no_change};
    return entries;
  }

  Decision operator()(const HostEnding& event) const {
    Entries entries;
    for (const StepIndex step : job.progress.active) {
      if (event.spares_requests && is_writing_request(job, step, rules.catalogue)) continue;
      const auto* stopping = std::get_if<Stopping>(&job.steps[step].condition);
      if (stopping != nullptr && stopping->is_withheld && !event.kept.contains(stopping->call)) {
        entries.emplace_back(moved(job, step, Stopping{stopping->call, stopping->cause}));
      }
      const auto* running = std::get_if<Running>(&job.steps[step].condition);
      if (running == nullptr || event.kept.contains(running->call)) continue;
      entries.push_back(moved(job, step, Stopping{running->call, StopCause::shutdown}));
    }
    if (entries.empty()) return Ignored{Ignored::Why::no_change};
    return entries;
  }

  Decision operator()(const Verb& verb) const { return verb_asked(job, verb); }

  /// Counts as of a row before the last spawn say nothing of what that one started.
  Decision operator()(const ChildrenCame& came) const {
    const ChildCounts& counts = came.counts;
    const StepState& state = job.steps[counts.step];
    if (counts.as_of_row < state.children.spawned_in_row) return Ignored{Ignored::Why::late_report};
    const auto* suspended = std::get_if<Suspended>(&state.condition);
    const bool wakes =
        suspended && suspended->wait.children && counts.ends(*suspended->wait.children);
    const bool closes = state.children.open && counts.all_settled();
    if (!wakes && !closes) return Ignored{Ignored::Why::no_change};
    Entries entries{ChildrenSettled{counts.step, counts.spawned, counts.settled,
                                    counts.unsuccessful, counts.requests_until}};
    if (wakes) entries.push_back(moved(job, counts.step, Ready{}));
    return entries;
  }

  Decision operator()(const ParentTurnedBack& event) const {
    if (!may_follow_parent_back(job)) {
      return Ignored{Ignored::Why::no_change};
    }
    Cause cause{
        Cause::Kind::cancel, 0, {"parent_turned_back", "the job that started it turned back", {}}};
    if (event.is_discarded) {
      cause.error = {.code = std::string(not_needed_code),
                     .message = "its race or function no longer needs it"};
    }
    Entries entries;
    if (job.paused) entries.push_back(Resumed{});
    turn_back_once_decided(entries, job, cause);
    return entries;
  }

  Decision operator()(const Overlapped&) const { return overlapped(job); }

  /// The wait is named by the call that asked for it; the first wake wins (W1).
  Decision operator()(const EventArrived& arrived) const {
    if (is_instance(job)) return letter_came(job, arrived.given);
    const StepIndex step = arrived.given.step;
    const TakenEvent& event = arrived.given.event;
    const StepState& state = job.steps[step];
    const auto* suspended = std::get_if<Suspended>(&state.condition);
    // The present wait takes even a known event, which the step's `execute` has returned (E12).
    if (!suspended || !suspended->wait.takes_event || state.last_call != arrived.given.call) {
      const bool is_known = std::ranges::any_of(state.ended_waits, [&](const EndedWait& ended) {
        return ended.event && ended.event->number == event.number;
      });
      return Ignored{is_known ? Ignored::Why::repeated_request : Ignored::Why::late_report};
    }
    if (event.damaged) {
      const Parked parked{ParkReason::record_damaged, damage_of_event(event.id).error()};
      return Entries{moved(job, step, parked)};
    }
    return Entries{WaitEnded{step, {state.phase, suspended->wait.key, event}},
                   moved(job, step, Ready{})};
  }

 private:
  void deadline(Entries& entries) const {
    const Cause cause{Cause::Kind::deadline, 0, {"deadline", "the job's deadline passed", {}}};
    // A job that only waits out a request has done its work in time (C8).
    if (!job.deadline_passed && !requests_awaited_at_end(job).empty()) {
      entries.emplace_back(DeadlinePassed{});
      return;
    }
    if (may_time_out(job)) {
      if (auto overtime = grant_overtime(job, rules)) {
        entries = *std::move(overtime);
        return;
      }
      const std::string limit = text::to_text(job.definition->deadline.value_or(Duration{}));
      const Error error{
          .code = std::string(timed_out_code),
          .message = has_inherited_timeout(*job.definition)
                         ? "it has not finished within the timeout of a block around it"
                         : "it has not finished within its timeout of " + limit};
      turn_back_once_decided(entries, job, {.kind = Cause::Kind::deadline, .error = error});
    } else if (job.past_pivot) {
      entries.push_back(DeadlinePassed{});
    } else {
      turn_back_once_decided(entries, job, cause);
    }
  }

  void wake(Entries& entries, StepIndex step, const std::optional<Due>& time_out) const {
    const StepState& state = job.steps[step];
    const auto* suspended = std::get_if<Suspended>(&state.condition);
    if (suspended && is_instance(job)) return take_timeout(entries, job, step, time_out, rules.now);
    if (suspended && !suspended->wait.key.empty()) {
      entries.push_back(WaitEnded{step, {state.phase, suspended->wait.key, std::nullopt}});
    }
    if (suspended || std::holds_alternative<Retrying>(state.condition)) {
      entries.push_back(woken(job, step));
    } else if (auto ended = end_of_request_wait(job, step)) {
      entries.emplace_back(*std::move(ended));
    }
  }
};

}  // namespace

Decision decide(const JobState& job, const JobEvent& event, const Rulebook& rules) {
  if (job.settled && !std::holds_alternative<Verb>(event)) {
    return Ignored{Ignored::Why::late_report};
  }
  return std::visit(Decide{job, rules}, event);
}

/// Only the report of the call now under way counts (A1).
Decision end_call(const JobState& job, std::uint64_t call, const Outcome& outcome,
                  const Rulebook& rules) {
  const auto step = job.settled ? std::nullopt : step_in_call(job, call);
  if (!step) return Ignored{Ignored::Why::late_report};
  return call_over(job, *step, outcome, rules);
}

StepMoved moved(const JobState& job, StepIndex step, StepCondition to) {
  const StepState& state = job.steps[step];
  return {.step = step,
          .phase = state.phase,
          .effect = state.effect,
          .attempts = state.attempts,
          .in_doubt = state.in_doubt,
          .resuming = state.resuming,
          .crashes_in_row = state.crashes_in_row,
          .lost_in_row = state.lost_in_row,
          .to = std::move(to),
          .output = {},
          .unanswered = state.unanswered};
}

const StepTypeSnapshot& known_snapshot(const JobState& job, StepIndex step) {
  static const StepTypeSnapshot nothing_known;
  const StepTypeSnapshot* known = snapshot(job, step);
  return known ? *known : nothing_known;
}

bool only_reads(const JobState& job, StepIndex step) {
  return only_reads(job.definition->steps[step], known_snapshot(job, step), args_of(job, step));
}

const RetryPolicy& policy_of(const StepTypeSnapshot& type, Phase phase) {
  return phase == Phase::compensate ? type.compensate_retry : type.retry;
}

bool may_turn_back(const JobState& job) {
  return !job.backward && !job.past_pivot && !job.cancel_wanted;
}

bool may_follow_parent_back(const JobState& job) {
  return !job.backward && !has_passed_own_pivot(job) && !job.cancel_wanted &&
         !is_cleanup_body(*job.definition) && !submits_for_call(*job.definition) &&
         !calls_instance(*job.definition);
}

bool pivot_is_undecided(const JobState& job) {
  if (has_passed_own_pivot(job) || job.backward) return false;
  return std::ranges::any_of(job.progress.active, [&](StepIndex step) {
    if (!job.definition->steps[step].pivot) return false;
    return call_under_way(job.steps[step]) || job.steps[step].effect == Effect::possible;
  });
}

namespace {

/// The entry that takes an active step out of the way forward (the column "turn").
StepMoved turned(const JobState& job, StepIndex step, const Cause& cause) {
  const StepState& state = job.steps[step];
  const auto call = call_under_way(state);
  if (call) {
    const bool cancelled = cause.kind == Cause::Kind::cancel;
    return moved(
        job, step,
        stop_for_rollback(job, step, cancelled ? StopCause::cancel : StopCause::turned_back));
  }
  if (may_clean_up(job, step)) return before_cleanup(job, moved(job, step, Ready{}));
  const bool never_called = state.last_call == 0;
  if (never_called && std::holds_alternative<Ready>(state.condition)) {
    return moved(job, step, Never{});
  }
  StepMoved entry = moved(job, step, Abandoned{AbandonReason::turned_back, cause.error});
  entry.resuming = false;
  return entry;
}

bool parks_instead(const JobState& job, const Surrender& surrender) {
  if (body_may_pass_pivot(job, surrender)) return true;
  if (job.past_pivot) return !is_caught_outside(job, surrender.as, surrender.error);
  const bool pivot_in_doubt = job.definition->steps[surrender.step].pivot &&
                              surrender.as.effect == Effect::possible && !job.backward;
  if (!pivot_in_doubt) return false;
  const SharedFlow& compensation = job.definition->steps[surrender.step].compensation;
  const bool needs_output = compensation && compensation->branches.front().only_if_done;
  return needs_output || known_snapshot(job, surrender.step).kind != StepKind::saga;
}

/// A pivot in doubt is asked before the job may turn back (C4).
bool is_probed_first(const JobState& job, const Surrender& surrender) {
  return job.definition->steps[surrender.step].pivot && !job.backward && !job.past_pivot &&
         surrender.as.effect == Effect::possible && surrender.as.phase == Phase::execute &&
         known_snapshot(job, surrender.step).offers_probe;
}

}  // namespace

void unbind(Entries& entries, const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  if (state.phase == Phase::execute || state.bound_to == ModuleHash{}) return;
  entries.push_back(BuildBound{step, ModuleHash{}});
}

void give_up(Entries& entries, const JobState& job, Surrender surrender) {
  const Cause cause{Cause::Kind::step_abandoned, surrender.step, surrender.error};
  if (is_probed_first(job, surrender)) {
    surrender.as.phase = Phase::probe;
    surrender.as.attempts = 0;
    surrender.as.to = Ready{};
    entries.push_back(std::move(surrender.as));
    entries.push_back(CancelNoted{cause});
    return;
  }
  if (parks_instead(job, surrender)) {
    ParkReason reason = job.past_pivot ? ParkReason::past_pivot : ParkReason::effect_in_doubt;
    if (cleans_up(*job.definition)) reason = ParkReason::compensation_ended;
    surrender.as.to = Parked{reason, std::move(surrender.error)};
    entries.push_back(std::move(surrender.as));
    return;
  }
  surrender.as.to = Abandoned{surrender.reason, std::move(surrender.error)};
  if (surrender.interrupts && may_clean_up(job, surrender.step)) {
    // The fold takes the step's move for the start of a clean-up only in a job that rolls back.
    if (!job.backward) turn_back(entries, job, job.cancel_wanted.value_or(cause), surrender.step);
    entries.emplace_back(before_cleanup(job, std::move(surrender.as)));
    return;
  }
  entries.push_back(std::move(surrender.as));
  if (!job.backward) turn_back(entries, job, job.cancel_wanted.value_or(cause), surrender.step);
}

void turn_back_once_decided(Entries& entries, const JobState& job, Cause cause) {
  if (pivot_is_undecided(job)) {
    entries.push_back(CancelNoted{std::move(cause)});
  } else {
    turn_back(entries, job, std::move(cause), std::nullopt);
  }
}

void turn_back(Entries& entries, const JobState& job, Cause cause,
               std::optional<StepIndex> decided) {
  entries.push_back(TurnedBack{cause});
  for (const StepIndex step : job.progress.active) {
    if (step != decided) entries.push_back(turned(job, step, cause));
  }
}

}  // namespace stepd::engine
