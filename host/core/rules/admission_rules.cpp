#include "host/core/rules/admission_rules.hpp"

#include <algorithm>
#include <utility>

#include "host/core/rules/rules.hpp"
#include "model/damage.hpp"

namespace stepd::engine {
namespace {

Decision dropped_with(const JobState& job, Error error) {
  if (!may_turn_back(job)) return Ignored{Ignored::Why::no_change};
  Entries entries;
  if (job.paused) entries.emplace_back(Resumed{});
  turn_back_once_decided(entries, job, {Cause::Kind::cancel, 0, std::move(error)});
  return entries;
}

}  // namespace

std::optional<Gate> next_gate(const JobDefinition& job, std::optional<Gate> passed) {
  if (!job.admission) return std::nullopt;
  const Admission& admission = *job.admission;
  if (!passed && (admission.run_at || admission.delay)) return Gate::start_time;
  const bool is_serial = admission.schedule && admission.schedule->overlap != Overlap::allow;
  if (passed < Gate::schedule && is_serial) return Gate::schedule;
  if (passed < Gate::queue && !admission.queue.empty()) return Gate::queue;
  return std::nullopt;
}

std::optional<Due> start_of(const JobState& job) {
  if (job.gate != Gate::start_time || job.settled || is_prepared(job)) return std::nullopt;
  if (job.moved_start) return *job.moved_start;
  const Admission& admission = *job.definition->admission;
  if (admission.run_at) return Due{*admission.run_at, Duration::zero()};
  const Duration delay = admission.delay.value_or(Duration::zero());
  return Due{job.begun_at + delay, delay};
}

std::optional<TimePoint> start_time_of(const JobState& job) {
  const bool waits = job.gate == Gate::start_time;
  if (const Rare<Due>& start = job.moved_start) {
    return waits || start->span == Duration::zero() ? start->at : job.begun_at;
  }
  if (!job.definition->admission) return std::nullopt;
  const Admission& admission = *job.definition->admission;
  if (!admission.delay || is_prepared(job)) return admission.run_at;
  return waits ? job.begun_at + *admission.delay : job.begun_at;
}

Due with_delay(const JobState& job, Due deadline) {
  const auto& admission = job.definition->admission;
  if (job.moved_start) {
    const Due& start = *job.moved_start;
    const Duration waited = job.begun_at - (start.at - start.span);
    deadline.span += std::clamp(waited, Duration::zero(), start.span);
  } else if (admission && admission->delay) {
    deadline.span += std::min(*admission->delay, job.begun_at - job.accepted_at);
  }
  return deadline;
}

std::optional<StepIndex> step_at_gate(const JobState& job) {
  if (!job.gate || job.paused || job.settled || is_prepared(job)) return std::nullopt;
  for (const StepIndex step : job.progress.active) {
    if (std::holds_alternative<Ready>(job.steps[step].condition)) return step;
  }
  return std::nullopt;
}

std::optional<HeldQueue> queue_held_by(const JobState& job) {
  if (!job.definition->admission) return std::nullopt;
  const Admission& admission = *job.definition->admission;
  if (admission.inherited || admission.queue.empty()) return admission.inherited;
  return HeldQueue{admission.queue, job.queue_key ? std::optional(*job.queue_key) : std::nullopt};
}

bool waits_for_retry(const JobState& job) {
  const auto waits = [&job](StepIndex step) {
    const auto& condition = job.steps[step].condition;
    const auto* retrying = std::get_if<Retrying>(&condition);
    const bool has_failed = job.steps[step].lost_in_row == 0;  // A lost call may still be running.
    return (retrying != nullptr && retrying->due.span != Duration::zero() && has_failed) ||
           std::holds_alternative<Parked>(condition);
  };
  const auto& active = job.progress.active;
  return !active.empty() && job.progress.broods_open == 0 && std::ranges::all_of(active, waits);
}

std::optional<std::string> schedule_held_by(const JobDefinition& job) {
  if (!job.admission) return std::nullopt;
  const std::optional<ScheduleLink>& link = job.admission->schedule;
  return link && link->overlap != Overlap::allow ? link->name : job.admission->schedule_above;
}

JobId place_of(const JobState& job) {
  const Rare<Admission>& admission = job.definition->admission;
  const JobId own = job.submitted_at ? place_from(job, *job.submitted_at) : job.id;
  return admission ? admission->place.value_or(own) : own;
}

/// The last ids of a millisecond, which no job gets, stand for its microseconds.
JobId place_from(const JobState& job, TimePoint time) {
  const JobId next = first_id_from(time + Duration(1));
  return std::max(job.id, JobId{next.value - (created_at(next) - time).count()});
}

Rare<Admission> admission_of_derived(const JobDefinition& origin) {
  if (!origin.admission) return {};
  Admission admission{.queue = origin.admission->queue, .schedule = origin.admission->schedule};
  if (admission.schedule) admission.schedule->patient = true;
  return admission == Admission{} ? Rare<Admission>() : Rare<Admission>(std::move(admission));
}

Entries refuse_at_gate(const JobState& job, StepIndex step, Error error) {
  if (error.code == record_damaged_code) {
    return {moved(job, step, Parked{ParkReason::record_damaged, std::move(error)})};
  }
  Entries entries;
  give_up(entries, job,
          {step, moved(job, step, Ready{}), AbandonReason::bad_arguments, std::move(error)});
  return entries;
}

Decision overlapped(const JobState& job) {
  const char* const message = job.gate
                                  ? "another job had its key, and the overlap policy dropped it"
                                  : "a newer job replaced it, as the overlap policy asks";
  return dropped_with(job, {"overlap", message, {}});
}

Decision withdrawn_firing(const JobState& job) {
  return dropped_with(
      job, {"schedule_stopped", "its schedule was paused or deleted before its start", {}});
}

CallHealth health_of(OutcomeKind outcome) {
  switch (outcome) {
    case OutcomeKind::succeeded:
    case OutcomeKind::suspended:
    case OutcomeKind::refused:
    case OutcomeKind::no_effect:
      return CallHealth::healthy;
    case OutcomeKind::retry:
    case OutcomeKind::effect_unknown:
    case OutcomeKind::timed_out:
    case OutcomeKind::crashed:
      return CallHealth::failing;
    case OutcomeKind::not_started:
      return CallHealth::not_made;
    case OutcomeKind::failed:
    case OutcomeKind::lost:
    case OutcomeKind::cancelled:
    case OutcomeKind::bad_answer:
    case OutcomeKind::interrupted:
      break;
  }
  return CallHealth::unknown;
}

}  // namespace stepd::engine
