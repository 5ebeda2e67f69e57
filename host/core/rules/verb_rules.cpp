#include <algorithm>

#include "base/json/json_value.hpp"
#include "host/core/definition/reference.hpp"
#include "host/core/rules/abandoned_race.hpp"
#include "host/core/rules/admission_rules.hpp"
#include "host/core/rules/body_rules.hpp"
#include "host/core/rules/dtm_verbs.hpp"
#include "host/core/rules/function_cleanup.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/request_id.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/resolution.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "model/built_in_operation.hpp"
#include "model/function_instance.hpp"
#include "model/names.hpp"
#include "model/notice.hpp"

namespace stepd::engine {
namespace {

/// An instance without a letter in its hand waits for others, and nothing can hurry it.
bool waits_for_letter(const JobState& job, StepIndex step) {
  return is_instance(job) && !job.steps[step].letter;
}

bool waits(const StepState& step) {
  return std::holds_alternative<Retrying>(step.condition) ||
         std::holds_alternative<Suspended>(step.condition) ||
         std::holds_alternative<Parked>(step.condition);
}

/// Only the reply tells whether a call to an instance needs its compensation (I13).
bool awaits_reply(const JobState& job) {
  return calls_instance(*job.definition) && !job.backward && !job.quarantine &&
         !std::holds_alternative<Parked>(job.steps.front().condition);
}

/// Such a request may still wait for its operations' ends, but cannot turn back (I11).
bool has_stored_state(const JobState& job) {
  return is_request(*job.definition) && !job.backward &&
         std::holds_alternative<Succeeded>(job.steps.front().condition);
}

/// A later step, or the job's output, refers to what this step returns.
bool is_referred_to(const JobDefinition& definition, StepIndex step) {
  if (definition.steps[step].output_is_used) return true;
  const std::string whole = "/steps/" + definition.steps[step].id;
  const std::string target = whole + "/output";
  const auto names_it = [&](const text::JsonText& expression) {
    if (expression.empty()) return false;
    const auto found = references_in(text::value_of(expression.view())).found;
    return std::ranges::any_of(found, [&](const Reference& reference) {
      if (reference.has_default) return false;
      return reference.target == whole || reference.target == target ||
             reference.target.starts_with(target + "/");
    });
  };
  return names_it(definition.output) ||
         std::ranges::any_of(definition.steps, [&](const StepDefinition& other) {
           return (other.args_have_references && names_it(other.args)) || names_it(other.runs_on);
         });
}

class VerbRules {
 public:
  VerbRules(const JobState& job, const Verb& verb) : job_(job), verb_(verb) {}

  Decision decision() && {
    const bool wants_another = verb_.kind == Verb::Kind::rerun || verb_.kind == Verb::Kind::undo;
    if (wants_another && !job_.settled) {
      return refuse("job " + to_text(job_.id) + " has not settled: only a settled job is " +
                    (verb_.kind == Verb::Kind::undo ? "undone" : "rerun") + "; " + until_settled());
    }
    const auto used = job_.request_ids.find(verb_.request_id);
    if (used != job_.request_ids.end()) {
      if (is_repeat(job_, used->second, verb_)) return Ignored{Ignored::Why::repeated_request};
      return request_taken(job_, used->second, verb_);
    }
    if (verb_.lends_permit) return share_permit();
    if (job_.quarantine && !job_.settled && verb_.kind != Verb::Kind::cancel) {
      if (verb_.kind != Verb::Kind::retry || !verb_.step.empty())
        return refusal_in_quarantine(job_);
      act(std::nullopt);
      return std::move(entries_);
    }
    if (const std::string_view why = dtm_objection(job_, verb_); !why.empty()) {
      return refuse("job " + to_text(job_.id) + " " + std::string(why));
    }
    if (is_about_transaction(job_, verb_)) return asked_of_transaction(job_, verb_);
    if (job_.settled) return refuse_settled(*job_.settled);
    switch (verb_.kind) {
      case Verb::Kind::cancel:
        return cancel();
      case Verb::Kind::pause:
        return pause();
      case Verb::Kind::resume:
        return resume();
      case Verb::Kind::retry:
        return retry();
      case Verb::Kind::abandon:
        return on_step(&VerbRules::abandon);
      case Verb::Kind::skip:
        return on_step(&VerbRules::skip);
      case Verb::Kind::resolve:
        return on_step(&VerbRules::resolve);
      case Verb::Kind::remove:
        return refuse("job " + to_text(job_.id) +
                      " has not settled: only settled jobs are deleted; " + until_settled());
      case Verb::Kind::rerun:
      case Verb::Kind::undo:
        break;  // of a settled job: another one is made (see derive)
      case Verb::Kind::submit:
      case Verb::Kind::check:
        break;  // see asked_of_transaction
      case Verb::Kind::priority:
        return priority();
      case Verb::Kind::reschedule:
        return reschedule();
    }
    return Ignored{};
  }

 private:
  Decision cancel() {
    if (job_.ending && !finally_of(*job_.definition)) {
      return refuse("job " + to_text(job_.id) +
                        " only runs its deferred steps, and will settle as succeeded; if one is "
                        "stuck, retry or skip it",
                    {{"show_why", to_text(job_.id)}});
    }
    if (job_.ending) {
      return refuse("job " + to_text(job_.id) + " only runs its finally, and will settle as " +
                        std::string(name_of(job_.ending->state)) +
                        "; if that is stuck, retry it or skip the step finally",
                    {{"show_why", to_text(job_.id)}});
    }
    if (has_stored_state(job_)) {
      return refuse("job " + to_text(job_.id) +
                    " has stored its instance's state, and will settle as succeeded; wait for it");
    }
    if (awaits_reply(job_)) return refuse_of_call();
    if (job_.past_pivot) {
      return refuse("job " + to_text(job_.id) +
                        " is past its point of no return and can only go forward; if a step is "
                        "stuck, retry, skip or resolve that step",
                    {{"show_why", to_text(job_.id)}});
    }
    act(std::nullopt);
    if (job_.paused) entries_.push_back(Resumed{});
    const bool is_noted = job_.cancel_wanted && pivot_is_undecided(job_);
    if (job_.backward || is_noted) return forced_if_asked();
    const Cause cause{Cause::Kind::cancel,
                      0,
                      {"cancelled",
                       verb_.reason.empty() ? std::string(cancelled_without_reason) : verb_.reason,
                       {}}};
    turn_back_once_decided(entries_, job_, cause);
    return forced_if_asked();
  }

  Decision forced_if_asked() {
    if (verb_.skips_cleanup && !job_.is_forced && has_any_bodies(job_)) {
      entries_.emplace_back(CancelForced{});
    }
    return std::move(entries_);
  }

  Decision pause() {
    act(std::nullopt);
    if (!job_.paused) entries_.push_back(Paused{});
    return std::move(entries_);
  }

  Decision resume() {
    act(std::nullopt);
    if (job_.paused) entries_.push_back(Resumed{});
    return std::move(entries_);
  }

  Decision priority() {
    act(std::nullopt);
    if (job_.priority != verb_.priority) entries_.push_back(PriorityChanged{verb_.priority});
    return std::move(entries_);
  }

  Decision reschedule() {
    const std::string id = to_text(job_.id);
    if (is_prepared(job_)) {
      return refuse("job " + id + " is prepared; reschedule it once its transaction has committed");
    }
    const auto start = start_of(job_);
    if (!start) {
      return refuse("job " + id +
                        " does not wait for a start time: only a job with run_at or delay can be "
                        "rescheduled, until that time has come",
                    {{"show_why", id}});
    }
    act(std::nullopt);
    const bool is_there = start->span == Duration::zero() && verb_.start.run_at == start->at;
    if (!is_there) entries_.emplace_back(Rescheduled{verb_.start});
    return std::move(entries_);
  }

  /// The undo's own request for a permit is withdrawn once it has passed the gate (Q1).
  Decision share_permit() {
    if (job_.gate != Gate::queue || job_.settled || job_.quarantine) {
      return refuse("job " + to_text(job_.id) + " does not wait for its queue");
    }
    act(std::nullopt);
    entries_.emplace_back(Admitted{Gate::queue});
    return std::move(entries_);
  }

  Decision retry() {
    if (verb_.retry_mode == Verb::RetryMode::wake) return on_step(&VerbRules::wake);
    if (!verb_.step.empty()) return on_step(&VerbRules::retry_step);
    act(std::nullopt);
    const bool is_delayed = !verb_.from_ancestor && start_of(job_);
    if (is_delayed) entries_.emplace_back(Admitted{Gate::start_time});
    bool found = is_delayed || verb_.reaches_bodies;
    for (const StepIndex step : job_.progress.active) {
      found = accept_in_next_turn(step) || found;
      const bool parked = std::holds_alternative<Parked>(job_.steps[step].condition);
      if (!waits(job_.steps[step]) || (waits_for_letter(job_, step) && !parked)) continue;
      if (waits_for_bodies(job_, step) || (verb_.from_ancestor && !is_stuck(job_.steps[step]))) {
        continue;
      }
      if (waits_out_request(job_.steps[step])) continue;
      found = true;
      begin_again(step);
    }
    if (found) return std::move(entries_);
    const std::vector<RunningRequest> awaited = requests_awaited_at_end(job_);
    for (StepIndex step = 0; step < job_.steps.size(); ++step) {
      const bool is_awaited = !awaited.empty() && awaited.front().step == step;
      if (!is_awaited && !waits_out_request(job_.steps[step])) continue;
      return refuse_step(step, "waits out an unanswered request; name the step to end that wait");
    }
    const bool has_bodies = std::ranges::any_of(
        job_.progress.active, [this](StepIndex step) { return waits_for_bodies(job_, step); });
    return refuse("job " + to_text(job_.id) +
                  (has_bodies ? " and its bodies have no step that is parked or in a backoff"
                              : " has no waiting or parked step"));
  }

  Decision on_step(Decision (VerbRules::*rule)(StepIndex)) {
    const auto step = find_step(*job_.definition, verb_.step);
    if (!step) {
      return Refused{Refused::Why::not_found,
                     "job " + to_text(job_.id) + " has no step \"" + verb_.step + "\"", see()};
    }
    if (is_in_call(job_.steps[*step]) && verb_.kind != Verb::Kind::abandon) {
      return refuse_step(*step, "is in the middle of a call; wait until the call returns");
    }
    act(step);
    return (this->*rule)(*step);
  }

  Decision retry_step(StepIndex step) {
    if (auto ended = end_of_request_wait(job_, step)) {
      entries_.emplace_back(*std::move(ended));
      return std::move(entries_);
    }
    if (accept_in_next_turn(step)) return std::move(entries_);
    if (verb_.reaches_bodies && !is_stuck(job_.steps[step])) return std::move(entries_);
    if (waits_for_bodies(job_, step)) {
      return refuse_step(step, "has no body with a step that is parked or in a backoff");
    }
    if (!waits(job_.steps[step])) return refuse_step(step, "is neither waiting nor parked");
    const bool parked = std::holds_alternative<Parked>(job_.steps[step].condition);
    if (waits_for_letter(job_, step) && !parked) {
      return refuse_step(step, "is waiting for the next message of its saga; publish that message");
    }
    if (!parked && verb_.keeps_attempts) {
      entries_.push_back(moved(job_, step, Ready{}));
    } else {
      begin_again(step);
    }
    return std::move(entries_);
  }

  Decision wake(StepIndex step) {
    if (!is_between_turns(job_, step)) return refuse_step(step, "is no waiting function");
    entries_.emplace_back(woken(job_, step));
    return std::move(entries_);
  }

  /// Wakes a waiting function, so that it need not park before its changes are accepted (H3).
  bool accept_in_next_turn(StepIndex step) {
    if (!accepts_waiting_function(job_, step, verb_)) return false;
    accept_once(step, std::string(any_changed_arguments));
    entries_.emplace_back(woken(job_, step));
    return true;
  }

  void accept_once(StepIndex step, std::string subject) {
    if (subject.empty()) return;
    entries_.emplace_back(
        AcceptedOnce{.step = step, .subject = std::move(subject), .actor = verb_.actor});
  }

  void accept_arguments(StepIndex step) {
    const Notice notice{NoticeCode::arguments_accepted, step, parked_change(job_.steps[step])};
    if (notice.subject.empty() || has_notice(job_.notices, notice)) return;
    entries_.emplace_back(notice);
  }

  Decision abandon(StepIndex step) {
    const StepState& state = job_.steps[step];
    if (awaits_reply(job_)) return refuse_of_call();
    if (job_.past_pivot) {
      return refuse_step(step, "cannot be abandoned: the job is past its point of no return");
    }
    if (!job_.progress.active.contains(step)) return refuse_step(step, "is not active");
    if (state.abandoned && waits_out_request(state)) {
      return refuse_step(step, "only waits out an unanswered request; retry it to end that wait");
    }
    if (std::holds_alternative<Running>(state.condition)) {
      entries_.push_back(moved(job_, step, stop_for_rollback(job_, step, StopCause::abandon)));
      return std::move(entries_);
    }
    if (const auto* stopping = std::get_if<Stopping>(&state.condition)) {
      if (stopping->cause == StopCause::abandon && !stopping->is_withheld) {
        return std::move(entries_);
      }
      entries_.push_back(moved(job_, step, Stopping{stopping->call, StopCause::abandon}));
      return std::move(entries_);
    }
    const bool gives_up_undoing =
        state.phase == Phase::compensate || (state.phase == Phase::probe && job_.backward);
    if (state.phase == Phase::compensate && std::holds_alternative<Parked>(state.condition)) {
      return refuse_step(step,
                         "is already parked in its compensation; retry it, skip it to keep its "
                         "effect, or undo the effect yourself and resolve it as undone");
    }
    const Error error{"abandoned", verb_.reason, {}};
    if (gives_up_undoing) {
      const ParkReason reason = state.phase == Phase::compensate ? ParkReason::compensation_ended
                                                                 : ParkReason::effect_in_doubt;
      entries_.push_back(moved(job_, step, Parked{reason, error}));
      return std::move(entries_);
    }
    StepMoved as = moved(job_, step, Ready{});
    as.phase = Phase::execute;
    as.resuming = false;
    if (waits_for_letter(job_, step)) {
      return refuse_step(step,
                         "is not handling a message, so there is nothing to abandon; to end the "
                         "saga, cancel the job");
    }
    if (goes_on_without(job_, step)) {
      drop_letter(entries_, job_, std::move(as), error);
      return std::move(entries_);
    }
    give_up(entries_, job_, {step, std::move(as), AbandonReason::operator_verb, error});
    return std::move(entries_);
  }

  [[nodiscard]] Decision refuse_of_instance(StepIndex step) const {
    return refuse_step(
        step,
        "is a message saga: retry it, or abandon its current message, which you can replay later");
  }

  [[nodiscard]] Decision refuse_of_request(StepIndex step) const {
    return refuse_step(step,
                       "is a request, which succeeds only together with its new state; retry it, "
                       "or cancel the job");
  }

  [[nodiscard]] Decision refuse_of_call() const {
    return refuse("job " + to_text(job_.id) +
                  " awaits the reply of an instance, whose state its request may still change; "
                  "cancel that request (job list --tag instance=NAME)");
  }

  Decision skip(StepIndex step) {
    if (is_instance(job_)) return refuse_of_instance(step);
    if (awaits_reply(job_)) return refuse_of_call();
    const StepState& state = job_.steps[step];
    if (!job_.progress.active.contains(step)) {
      return refuse_step(step, "cannot be skipped: it is neither waiting nor parked");
    }
    if (awaits_cleanup(job_, step)) {
      return refuse_step(step,
                         "runs its clean-up, and a skip would also drop its compensations; cancel "
                         "the job with --force");
    }
    if (state.phase == Phase::compensate || job_.backward) {
      entries_.push_back(end_of_compensation(job_, moved(job_, step, Left{})));
      return std::move(entries_);
    }
    if (is_request(*job_.definition)) return refuse_of_request(step);
    if (job_.definition->steps[step].pivot && state.effect == Effect::possible) {
      return refuse_step(step, "is a pivot in doubt and cannot be skipped; resolve it");
    }
    if (auto refused = output_missing(step)) return *std::move(refused);
    StepMoved entry = moved(job_, step, Skipped{});
    entry.phase = Phase::execute;
    entry.output = verb_.output;
    entries_.push_back(std::move(entry));
    return std::move(entries_);
  }

  Decision resolve(StepIndex step) {
    if (is_instance(job_)) return refuse_of_instance(step);
    const StepState& state = job_.steps[step];
    if (!std::holds_alternative<Parked>(state.condition)) {
      if (hides_effect(job_, step)) {
        entries_.push_back(HiddenEffectResolved{step});
        return std::move(entries_);
      }
      return refuse_step(
          step,
          "is not parked, so there is nothing to resolve; wait until the step ends or is parked");
    }
    if (state.phase == Phase::compensate) return resolve_compensation(step);
    // The work of a cleanup's step is to undo something, so `undone` means that it is done (G1).
    const bool is_undoing = cleans_up(*job_.definition) && !job_.backward;
    if (verb_.truth == Verb::Truth::undone && !is_undoing) {
      return refuse_step(step, "is not being compensated; resolve it with its output or as none");
    }
    if (verb_.truth == Verb::Truth::none) return resolve_none(step);
    if (is_request(*job_.definition)) return refuse_of_request(step);
    if (auto refused = output_missing(step)) return *std::move(refused);
    StepMoved entry = moved(job_, step, Succeeded{});
    entry.phase = Phase::execute;
    entry.effect = Effect::done;
    entry.in_doubt = false;
    entry.output = verb_.output;
    entries_.push_back(std::move(entry));
    return std::move(entries_);
  }

  Decision resolve_compensation(StepIndex step) {
    if (verb_.truth != Verb::Truth::undone) {
      return refuse_step(step, "is being compensated; resolve it as undone, or skip it");
    }
    entries_.push_back(end_of_compensation(job_, moved(job_, step, Compensated{})));
    return std::move(entries_);
  }

  Decision resolve_none(StepIndex step) {
    if (is_function(job_, step) && job_.steps[step].children.spawned_in_row != 0) {
      const std::string fact =
          "is a workflow function that has started operations, so it may have taken effect; ";
      return refuse_step(step,
                         fact + (job_.past_pivot ? "retry or skip it"
                                                 : "abandon it to compensate them, or retry it"));
    }
    StepMoved as = moved(job_, step, Ready{});
    as.phase = Phase::execute;
    as.effect = Effect::none;
    as.in_doubt = false;
    as.resuming = false;
    as.lost_in_row = 0;
    if (job_.past_pivot) {
      entries_.push_back(std::move(as));
      return std::move(entries_);
    }
    const Error error{"resolved_none",
                      verb_.reason.empty() ? "an operator stated that the step "
                                             "took no effect"
                                           : verb_.reason,
                      {}};
    give_up(entries_, job_, {step, std::move(as), AbandonReason::operator_verb, error});
    return std::move(entries_);
  }

  void begin_again(StepIndex step) {
    if (job_.steps[step].abandoned && !is_recalled_race(job_.steps[step])) {
      entries_.emplace_back(woken(job_, step));
      return;
    }
    // Parked on the way forward, though the job has turned back: its record was not taken (C3).
    if (job_.backward && job_.steps[step].phase == Phase::execute && !awaits_cleanup(job_, step)) {
      entries_.push_back(moved(job_, step, Abandoned{AbandonReason::turned_back, {}}));
      return;
    }
    if (verb_.retry_mode == Verb::RetryMode::accept_arguments) accept_arguments(step);
    if (is_function(job_, step)) accept_once(step, mistyped_event(job_.steps[step]));
    unbind(entries_, job_, step);
    StepMoved entry = woken(job_, step);
    // Its record was refused while it waited.
    if (waits_for_letter(job_, step)) {
      return end_letter(entries_, std::move(entry), job_.steps[step].timeouts);
    }
    entry.attempts = 0;
    entry.crashes_in_row = 0;
    entry.lost_in_row = 0;
    entries_.push_back(std::move(entry));
  }

  std::optional<Decision> output_missing(StepIndex step) {
    if (!verb_.output.empty() || !job_.steps[step].output.empty()) return std::nullopt;
    if (!is_referred_to(*job_.definition, step)) return std::nullopt;
    return Refused{
        Refused::Why::invalid,
        "step \"" + job_.definition->steps[step].id + "\" needs an output, because " +
            (job_.definition->enclosure ? "its workflow reads it" : "a later step refers to it") +
            "; give one"};
  }

  void act(std::optional<StepIndex> step) {
    entries_.push_back(OperatorActed{std::string(name_of(verb_.kind)), verb_.request_id,
                                     verb_.actor, verb_.reason, step, verb_.content});
  }

  [[nodiscard]] std::string until_settled() const {
    return may_turn_back(job_) ? "wait until it settles, or cancel it" : "wait until it settles";
  }
  /// Whoever tries to retry or resume a failed job must not be led to a whole rerun.
  [[nodiscard]] Decision refuse_settled(SettledState state) const {
    const std::string id = to_text(job_.id);
    const std::string fact =
        "job " + id + " has settled (" + std::string(name_of(state)) + ") and can no longer change";
    const JobDefinition& definition = *job_.definition;
    if (definition.enclosure)
      return refuse(fact, {{"show_why", to_text(definition.enclosure->outermost)}});
    const bool has_failed = state == SettledState::failed || state == SettledState::compensated;
    if (has_failed && !undone_job(definition)) {
      return refuse(fact + "; a new job can continue where it failed",
                    {{"rerun_job", id, {"failed"}}});
    }
    return refuse(fact + "; a new job can repeat or undo its effects",
                  {{"rerun_job", id, {"again"}}, {"undo_job", id}});
  }
  [[nodiscard]] Hints see() const { return {{"show_job", to_text(job_.id)}}; }
  [[nodiscard]] Decision refuse(std::string message) const {
    return refuse(std::move(message), see());
  }
  [[nodiscard]] static Decision refuse(std::string message, Hints hints) {
    return Refused{Refused::Why::wrong_state, std::move(message), std::move(hints)};
  }
  [[nodiscard]] Decision refuse_step(StepIndex step, const std::string& fact) const {
    return refuse("step \"" + job_.definition->steps[step].id + "\" of job " + to_text(job_.id) +
                  " " + fact + "; it is " + std::string(name_of(job_.steps[step].condition)));
  }

  const JobState& job_;
  const Verb& verb_;
  Entries entries_;
};

}  // namespace

Refused refusal_in_quarantine(const JobState& job) {
  const std::string id = to_text(job.id);
  return {
      Refused::Why::wrong_state,
      "job " + id + " is quarantined after a failed assertion; retry the whole job, or cancel it",
      {{"show_why", id}}};
}

Decision verb_asked(const JobState& job, const Verb& verb) {
  return VerbRules{job, verb}.decision();
}

}  // namespace stepd::engine
