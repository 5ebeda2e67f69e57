#include "host/core/rules/request_rules.hpp"

#include <algorithm>
#include <array>
#include <string_view>

#include "base/json/json_cursor.hpp"
#include "base/time/span.hpp"
#include "host/core/definition/step_snapshot.hpp"
#include "host/core/rules/abandoned_race.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/call_timeouts.hpp"
#include "host/core/rules/job_machine.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/http_connection.hpp"
#include "model/names.hpp"
#include "model/notice.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

/// The step is undone or undoes something, or it is the pivot and decides whether others are.
bool takes_part_in_undo(const JobState& job, StepIndex step) {
  return known_snapshot(job, step).kind == StepKind::saga || job.definition->steps[step].pivot ||
         cleans_up(*job.definition);
}

bool is_before_finally(const JobDefinition& job) {
  return finally_of(job) || (job.enclosure && job.enclosure->precedes_finally);
}

/// A `finally`, or the next job of a queue or schedule, relies on the job's requests being over.
bool has_follower(const JobDefinition& job) {
  return is_before_finally(job) || schedule_held_by(job) ||
         (job.admission && (!job.admission->queue.empty() || job.admission->inherited));
}

/// A program may run for hours, so a rollback stops it. A request that it has sent goes on.
bool runs_program(const StepDefinition& step) { return step.type.starts_with("program.run"); }

/// With these codes, connectors report a lost answer.
bool tells_of_lost_answer(const Error& error) {
  constexpr std::array<std::string_view, 7> codes{
      "broken_answer", "connection_lost", "http_502", "http_504",
      "no_answer",     "not_confirmed",   "timed_out"};
  return std::ranges::count(codes, error.code) != 0;
}

bool is_unanswered(const Outcome& outcome) {
  constexpr std::array kinds{OutcomeKind::effect_unknown, OutcomeKind::timed_out,
                             OutcomeKind::crashed,        OutcomeKind::lost,
                             OutcomeKind::cancelled,      OutcomeKind::interrupted};
  if (outcome.kind != OutcomeKind::retry) return std::ranges::count(kinds, outcome.kind) != 0;
  return !outcome.no_effect && tells_of_lost_answer(outcome.error);
}

/// The step's own code has reported an unknown effect, and not a proxy, a connector or the host.
bool is_reported_by_step(const Outcome& outcome) {
  const std::string& code = outcome.error.code;
  return outcome.kind == OutcomeKind::effect_unknown && !tells_of_lost_answer(outcome.error) &&
         !code.starts_with("grpc_") && !code.starts_with("http_") && code != "bad_answer" &&
         code != "killed" && code != "over_budget";
}

bool is_probed_and_retried(const JobState& job, const StepMoved& entry) {
  const StepTypeSnapshot& type = known_snapshot(job, entry.step);
  return type.offers_probe && entry.phase == Phase::execute && !job.backward &&
         !job.cancel_wanted && std::holds_alternative<Running>(job.steps[entry.step].condition) &&
         policy_of(type, entry.phase).allows_another(entry.attempts);
}

void expect_request_until(StepMoved& entry, Due due) {
  const bool of_execute =
      entry.phase == Phase::execute || (entry.unanswered && entry.unanswered->of_execute);
  entry.unanswered = Unanswered{.due = due, .of_execute = of_execute};
}

bool has_finally_ahead(const JobState& job) {
  return !job.ending && !undone_job(*job.definition) && has_effective_finally(job);
}

bool holds_own_permit(const JobState& job) {
  const Rare<Admission>& admission = job.definition->admission;
  if (!admission || job.gate) return false;
  return (!admission->queue.empty() && !admission->inherited) ||
         (admission->schedule && admission->schedule->overlap != Overlap::allow);
}

/// Returns how long a `finally` or the next job of a queue waits for the step's own request. A 502
/// whose retry has succeeded mostly means that the service has restarted, so a long timeout of the
/// step does not lengthen that wait. The argument `timeout` does.
Due due_for_followers(const JobState& job, StepIndex step, Due due) {
  constexpr Duration wait = std::chrono::seconds(30);
  const StepState& state = job.steps[step];
  const bool is_shortened =
      state.had_only_502 && state.effect == Effect::done && due.span > wait &&
      due.span == job.definition->steps[step].timeout &&
      is_request_without_timeout(job.definition->steps[step].type, args_of(job, step));
  return is_shortened ? Due{.at = due.at - due.span + wait, .span = wait} : due;
}

std::vector<RunningRequest> running_requests(const JobState& job) {
  std::vector<RunningRequest> requests;
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    const StepState& state = job.steps[step];
    Due due = state.children.requests_due ? *state.children.requests_due : Due{};
    const std::optional<Unanswered>& own = state.unanswered;
    if (own && !own->is_waited_out && state.effect != Effect::none) {
      due = std::ranges::max(due, due_for_followers(job, step, own->due), {}, &Due::at);
    }
    if (due.at > job.last_at) requests.push_back({.step = step, .due = due});
  }
  return requests;
}

/// The step is not undone because its probe has found no effect, but a request may still have one.
bool is_abandoned_in_doubt(const StepState& step) {
  return step.unanswered && step.unanswered->of_execute && step.effect == Effect::none &&
         std::holds_alternative<Abandoned>(step.condition) &&
         step.earlier[static_cast<std::size_t>(Phase::probe)].calls != 0;
}

/// The start of the job's `finally` has reported the step's requests.
bool is_reported_by_finally(const JobState& job, StepIndex step) {
  const auto cleanup = finally_of(*job.definition);
  return cleanup && *cleanup != step && job.steps[*cleanup].last_call != 0 &&
         has_effective_finally(job);
}

/// The entry starts the job's `finally`, or ends a job that other work waits for.
bool releases_follower(const JobState& job, const Entry& entry) {
  const JobDefinition& definition = *job.definition;
  if (const auto* started = std::get_if<CallStarted>(&entry)) {
    return definition.steps[started->step].is_finally && started->calls == 1 &&
           started->phase == Phase::execute;
  }
  return std::holds_alternative<Settled>(entry) && holds_own_permit(job);
}

/// A step that is compensated has a notice of its own.
bool has_unreported_request(const StepState& step) {
  return step.unanswered && step.unanswered->due != Due{} && step.effect != Effect::none &&
         step.phase == Phase::execute;
}

/// The requests of children that still count as running are reported by the job that awaits them.
bool has_request_to_report(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  const Rare<Due>& of_children = state.children.requests_due;
  return state.last_call != 0 &&
         (has_unreported_request(state) || (of_children && of_children->at <= job.last_at));
}

Notice overtaken_request(const JobState& job, StepIndex step) {
  return {NoticeCode::continued_in_doubt, step,
          job.steps[step].unanswered ? "this step" : "a body or child job of this step"};
}

/// The step's present call repeats a request that a stop has hung up on, or an undo or a cleanup
/// that got a 502 or no answer.
bool repeats_in_doubt(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  if (state.request_timeout == Duration{}) return false;
  if (state.was_hung_up) return true;
  if (state.phase != Phase::compensate && !cleans_up(*job.definition)) return false;
  // A 502 to an undo causes no wait, so `unanswered` does not record it.
  return state.last_error.code == "http_502" ||
         (state.unanswered && (state.in_doubt || tells_of_lost_answer(state.last_error)));
}

/// Returns the step's connector if a call with these arguments may write, and otherwise null.
const Connector* writing_connector(const JobState& job, StepIndex step, const text::JsonText& args,
                                   const Catalogue& catalogue) {
  const StepDefinition& definition = job.definition->steps[step];
  const auto found = catalogue.connectors.find(definition.type);
  if (found == catalogue.connectors.end()) return nullptr;
  const Phase phase = job.steps[step].phase;
  if (phase == Phase::probe || is_run_by_host(job, step)) return nullptr;
  const bool reads =
      phase == Phase::execute && only_reads(definition, known_snapshot(job, step), args);
  return reads ? nullptr : &found->second;
}

}  // namespace

Duration step_timeout_of(const JobState& job, StepIndex step) {
  const StepDefinition& definition = job.definition->steps[step];
  const bool compensates = job.steps[step].phase == Phase::compensate;
  return (compensates ? definition.compensate_timeout : definition.timeout).value_or(Duration{});
}

Duration request_timeout_of(const JobState& job, StepIndex step, const text::JsonText& args,
                            const Catalogue& catalogue, const Rare<CallTimeouts>& raised) {
  const StepDefinition& definition = job.definition->steps[step];
  const Connector* connector = writing_connector(job, step, args, catalogue);
  if (connector == nullptr || (connector->has_barrier && !definition.compensation)) return {};
  if (connector->is_remote) {
    return std::max(connector->timeout, timeouts_of_call(job, step, raised).timeout);
  }
  if (runs_program(definition)) return connector->timeout;
  const std::string_view given = text::child(args.view(), "timeout");
  const auto own = given.starts_with('"') ? text::parse_span(text::unquoted(given)) : std::nullopt;
  return std::max(connector->timeout, own.value_or(step_timeout_of(job, step)));
}

bool is_writing_request(const JobState& job, StepIndex step, const Catalogue& catalogue) {
  const StepState& state = job.steps[step];
  if (!is_in_call(state) || is_pool_build(state.module)) return false;
  // A step server that is being replaced has no types, but finishes its calls.
  return state.request_timeout != Duration{} ||
         writing_connector(job, step, args_of(job, step), catalogue) != nullptr;
}

bool is_hung_up_by_stop(const StepState& step, const CallEnded& end) {
  const auto* stopping = std::get_if<Stopping>(&step.condition);
  return stopping != nullptr && stopping->cause == StopCause::shutdown &&
         is_unanswered({.kind = end.outcome, .error = end.error});
}

bool is_key_in_use(const StepState& step, const Outcome& outcome) {
  return outcome.kind == OutcomeKind::refused && outcome.error.code == "http_409" &&
         step.phase == Phase::execute && step.unanswered && !step.unanswered->is_waited_out &&
         step.ready_since < step.unanswered->due.at;
}

StepMoved until_key_is_free(const JobState& job, StepIndex step, TimePoint now) {
  constexpr Duration wait_min = std::chrono::milliseconds(100);
  const Duration wait = std::max(
      wait_min, backoff(known_snapshot(job, step).retry, job.steps[step].calls, {job.id, step}));
  return moved(job, step, Retrying{{now + wait, wait}});
}

bool is_awaited_request(const JobState& job, StepIndex step) {
  if (job.steps[step].request_timeout == Duration{}) return false;
  return (takes_part_in_undo(job, step) || has_follower(*job.definition)) &&
         !runs_program(job.definition->steps[step]);
}

Stopping stop_for_rollback(const JobState& job, StepIndex step, StopCause cause) {
  const StepState& state = job.steps[step];
  const auto* stopping = std::get_if<Stopping>(&state.condition);
  const bool is_withheld = stopping != nullptr
                               ? stopping->is_withheld
                               : state.phase == Phase::execute && is_awaited_request(job, step);
  return {.call = state.last_call, .cause = cause, .is_withheld = is_withheld};
}

void note_unanswered(StepMoved& entry, const JobState& job, const Outcome& outcome, TimePoint now) {
  const Duration timeout = job.steps[entry.step].request_timeout;
  if (timeout == Duration{} || !is_unanswered(outcome)) return;
  // A 502 mostly comes from a service that restarts, and must not slow down every rollback.
  const bool undoes = entry.phase == Phase::compensate || cleans_up(*job.definition);
  if (undoes && outcome.error.code == "http_502") return;
  if (is_reported_by_step(outcome) && is_probed_and_retried(job, entry)) {
    // As for a worker's step, nothing waits, but a later undo is reported as in doubt.
    if (!entry.unanswered && takes_part_in_undo(job, entry.step)) {
      entry.unanswered = Unanswered{.of_execute = true, .is_waited_out = true};
    }
    return;
  }
  // A service that itself reports an unknown effect has ended the request, so it may be probed.
  // Over gRPC, a lost answer comes as a status.
  const bool delays_next = outcome.kind != OutcomeKind::effect_unknown ||
                           tells_of_lost_answer(outcome.error) ||
                           outcome.error.code.starts_with("grpc_");
  if (delays_next || takes_part_in_undo(job, entry.step) || is_before_finally(*job.definition)) {
    expect_request_until(entry, {now + timeout, timeout});
  }
}

bool had_only_502(const StepState& step, const Unanswered& next, TimePoint now) {
  if (step.unanswered && step.unanswered->due == next.due) return step.had_only_502;
  return step.last_error.code == "http_502" &&
         (step.had_only_502 || !step.unanswered || step.unanswered->due.at <= now);
}

bool suspend_if_unanswered(StepMoved& entry) {
  if (!entry.unanswered || entry.unanswered->is_waited_out) return false;
  entry.to = Suspended{{.due = entry.unanswered->due}};
  return true;
}

std::optional<StepMoved> before_next_request(const JobState& job, StepIndex step,
                                             const Rulebook& rules) {
  const StepState& state = job.steps[step];
  const bool is_next = std::holds_alternative<Ready>(state.condition);
  if (!is_next && !job.progress.to_undo.contains(step)) return std::nullopt;
  StepMoved entry = moved(job, step, state.condition);
  // A doubt without a time may have been noted before the catalogue had the step's connector.
  if (state.unanswered && state.unanswered->due != Due{}) {
    const bool undoes = job.backward || cleans_up(*job.definition);
    if (!is_next || !undoes || !suspend_if_unanswered(entry)) return std::nullopt;
    return entry;
  }
  // Release 1.0 has recorded no timeout with its calls, so theirs begins now.
  if (!state.in_doubt || state.request_timeout != Duration{}) return std::nullopt;
  const Duration timeout = request_timeout_of(job, step, args_of(job, step), rules.catalogue);
  if (timeout == Duration{} || !takes_part_in_undo(job, step)) return std::nullopt;
  expect_request_until(entry, {rules.now + timeout, timeout});
  return entry;
}

void wait_before_finally(Entries& entries, const JobState& job, TimePoint now) {
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    const StepState& state = job.steps[step];
    if (!state.unanswered || state.unanswered->due.at <= now) continue;
    if (!std::holds_alternative<Abandoned>(state.condition) || state.effect == Effect::none) {
      continue;
    }
    if (!has_finally_ahead(job)) return;
    StepMoved entry = moved(job, step, state.condition);
    if (suspend_if_unanswered(entry)) entries.emplace_back(std::move(entry));
  }
}

std::vector<RunningRequest> requests_awaited_at_end(const JobState& job) {
  if (job.settled || !job.progress.active.empty() || job.progress.broods_open != 0) return {};
  if (holds_own_permit(job)) return running_requests(job);
  if (!finally_of(*job.definition)) return {};
  std::vector<RunningRequest> requests = running_requests(job);
  if (!requests.empty() && !has_finally_ahead(job)) requests.clear();
  return requests;
}

std::optional<TimePoint> end_of_requests(const JobState& job) {
  std::optional<TimePoint> end;
  for (const RunningRequest& request : running_requests(job)) {
    end = std::max(end, std::optional(request.due.at));
  }
  if (end || !job.definition->parent || holds_own_permit(job)) return end;
  // This time is past on every host's clock, so the parent reports the request without waiting.
  constexpr TimePoint long_ago{Duration(1)};
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (has_request_to_report(job, step) && !is_reported_by_finally(job, step)) return long_ago;
  }
  return std::nullopt;
}

std::optional<WaitEnded> end_of_request_wait(const JobState& job, StepIndex step) {
  if (std::ranges::count(requests_awaited_at_end(job), step, &RunningRequest::step) == 0) return {};
  return WaitEnded{step, {job.steps[step].phase, std::string(request_wait_key), std::nullopt}};
}

void forget_requests(StepState& step) {
  if (step.unanswered) step.unanswered->is_waited_out = true;
  step.children.requests_due = {};
}

Rare<Due> requests_due_after(const ChildrenSettled& entry, TimePoint now) {
  if (!entry.requests_until) return {};
  const Duration left = std::max<Duration>(*entry.requests_until - now, Duration::zero());
  return Rare<Due>(Due{.at = *entry.requests_until, .span = left});
}

void add_awaited_requests(std::vector<Reason>& reasons, const JobState& job) {
  for (const RunningRequest& request : requests_awaited_at_end(job)) {
    std::string message = "a request got no answer, so ";
    message += has_finally_ahead(job) ? "finally" : "the next job of the queue or schedule";
    message +=
        " gives the service time to finish it; if you know that it is over, retry this step by "
        "name";
    reasons.push_back({.step = job.definition->steps[request.step].id,
                       .code = "request_in_doubt",
                       .message = std::move(message),
                       .until = request.due.at});
  }
}

bool waits_out_request(const StepState& step) {
  const auto* suspended = std::get_if<Suspended>(&step.condition);
  return suspended != nullptr && step.unanswered && suspended->wait.due == step.unanswered->due;
}

StepMoved woken(const JobState& job, StepIndex step) {
  StepMoved entry = moved(job, step, Ready{});
  const StepState& state = job.steps[step];
  if (state.abandoned && !is_recalled_race(state)) entry.to = *state.abandoned;
  if (entry.unanswered && waits_out_request(job.steps[step])) {
    entry.unanswered->is_waited_out = true;
  }
  return entry;
}

bool is_compensated_in_doubt(const StepState& step) {
  return step.unanswered && step.unanswered->of_execute && step.phase == Phase::compensate &&
         step.calls != 0 && !std::holds_alternative<Left>(step.condition);
}

std::vector<Notice> doubts_after(const JobState& job, std::span<const Entry> entries) {
  std::vector<Notice> doubts;
  for (const Entry& entry : entries) {
    if (const auto* started = std::get_if<CallStarted>(&entry)) {
      if (is_compensated_in_doubt(job.steps[started->step])) {
        doubts.push_back({NoticeCode::compensated_in_doubt, started->step});
      }
      if (started->calls > 1 && repeats_in_doubt(job, started->step)) {
        doubts.push_back({NoticeCode::repeated_in_doubt, started->step});
      }
    } else if (const auto* move = std::get_if<StepMoved>(&entry)) {
      if (is_abandoned_in_doubt(job.steps[move->step])) {
        doubts.push_back({NoticeCode::abandoned_in_doubt, move->step});
      }
    } else if (const auto* ended = std::get_if<WaitEnded>(&entry)) {
      // The step forgets the requests of its children with this entry, but not its own.
      const StepState& state = job.steps[ended->step];
      if (state.children.spawned_in_row != 0 && !state.unanswered &&
          ended->as.key == request_wait_key) {
        doubts.push_back(overtaken_request(job, ended->step));
      }
    } else if (const auto* deferred = std::get_if<DeferredStarted>(&entry)) {
      if (job.steps[deferred->step].children.requests_due) {
        doubts.push_back(overtaken_request(job, deferred->step));
      }
    }
    if (!releases_follower(job, entry)) continue;
    for (StepIndex step = 0; step < job.steps.size(); ++step) {
      if (!has_request_to_report(job, step)) continue;
      if (!std::holds_alternative<Settled>(entry) && !has_effective_finally(job)) break;
      doubts.push_back(overtaken_request(job, step));
    }
  }
  return doubts;
}

std::optional<Reason> reason_of_request(const JobState& job, StepIndex step) {
  const StepState& state = job.steps[step];
  const std::string& id = job.definition->steps[step].id;
  if (state.unanswered && waits_out_request(state)) {
    return Reason{.step = id,
                  .code = "request_in_doubt",
                  .message = "a request got no answer, so " +
                             std::string(state.abandoned ? "finally" : "the next call") +
                             " gives the service " + text::to_text(state.unanswered->due.span) +
                             " to finish it; if you know that it is over, retry this step by name",
                  .until = state.unanswered->due.at};
  }
  const auto* stopping = std::get_if<Stopping>(&state.condition);
  if (stopping == nullptr || !stopping->is_withheld) return std::nullopt;
  return Reason{.step = id,
                .code = "waiting_for_answer",
                .message = "the rollback waits for the answer to call " +
                           std::to_string(stopping->call) +
                           " or its timeout, so that nothing overtakes the request; to hang up "
                           "now, abandon this step"};
}

void add_notices(std::vector<Reason>& reasons, const JobState& job) {
  constexpr std::size_t named_max = 20;
  std::vector<Notice> notices;
  const auto add = [&](const Notice& notice) {
    if (notices.size() == named_max || has_notice(notices, notice)) return;
    notices.push_back(notice);
    reasons.push_back({.step = job.definition->steps[notice.step].id,
                       .code = std::string(name_of(notice.code)),
                       .message = message_of(notice)});
  };
  // The journals of releases before 1.2 lack these two notices.
  for (StepIndex step = 0; step < job.steps.size(); ++step) {
    if (is_abandoned_in_doubt(job.steps[step])) add({NoticeCode::abandoned_in_doubt, step});
    if (is_compensated_in_doubt(job.steps[step])) add({NoticeCode::compensated_in_doubt, step});
  }
  for (const Notice& notice : job.notices) add(notice);
}

std::string advice_on_doubt(const JobState& job, StepIndex step, const Error& error) {
  StepMoved state = moved(job, step, Ready{});
  if (job.backward || job.definition->steps[step].pivot || is_caught_outside(job, state, error)) {
    return {};
  }
  state.effect = Effect::none;
  if (!is_caught_outside(job, state, error)) return {};
  return ". Its catch does not apply, because a call may have taken effect: check the service and "
         "resolve the step " +
         std::string(cleans_up(*job.definition) ? "as undone" : "with its output") +
         " or as none. For later jobs, set in_doubt in the catch";
}

}  // namespace stepd::engine
