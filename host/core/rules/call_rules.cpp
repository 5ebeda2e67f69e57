#include <algorithm>
#include <string>

#include "host/core/rules/abandoned_call.hpp"
#include "host/core/rules/abandoned_race.hpp"
#include "host/core/rules/deferred_steps.hpp"
#include "host/core/rules/failed_login.hpp"
#include "host/core/rules/function_cleanup.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/core/rules/late_compensation.hpp"
#include "host/core/rules/lost_process.hpp"
#include "host/core/rules/pool_rules.hpp"
#include "host/core/rules/request_rules.hpp"
#include "host/core/rules/rules.hpp"
#include "host/core/rules/step_bodies.hpp"
#include "host/core/rules/unfit_arguments.hpp"
#include "model/built_in_operation.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"
#include "model/notice.hpp"

namespace stepd::engine {
namespace {

/// Says whether stepd runs the job to read a broker's source or an outbox.
bool reads_source(const JobDefinition& job) {
  return job.is_own && (job.name == "inbox" || job.name == "outbox");
}

/// A broker's messages are recorded although the host has begun to end, because the source's last
/// call can still confirm them (M25).
bool keeps_received(const JobState& job, const Stopping& stopping, const Outcome& outcome) {
  return stopping.cause == StopCause::shutdown && outcome.kind == OutcomeKind::suspended &&
         job.definition->is_own && job.definition->name == "inbox" && !job.backward;
}

/// A step that suspends again at once waits at least this long (W1).
constexpr Duration suspension_min = std::chrono::seconds(1);

/// Of one step: each stays in the journal, and every call is told of all of its phase.
constexpr std::size_t ended_waits_max = 1000;

bool leaves_outcome_open(OutcomeKind kind) {
  return kind == OutcomeKind::effect_unknown || kind == OutcomeKind::timed_out ||
         kind == OutcomeKind::crashed || kind == OutcomeKind::lost ||
         kind == OutcomeKind::interrupted;
}

/// The ways a call that was asked to stop says no more than that it stopped.
bool is_stopped(OutcomeKind kind) {
  return kind == OutcomeKind::retry || kind == OutcomeKind::effect_unknown ||
         kind == OutcomeKind::cancelled || kind == OutcomeKind::suspended;
}

bool is_final(OutcomeKind kind) {
  return kind == OutcomeKind::refused || kind == OutcomeKind::failed;
}

bool makes_no_sense(const Outcome& outcome, Phase phase) {
  if (outcome.kind == OutcomeKind::bad_answer) return true;
  if (outcome.kind == OutcomeKind::suspended) return !outcome.wait;
  return outcome.kind == OutcomeKind::no_effect && phase != Phase::probe;
}

std::string in_words(StopCause cause) {
  switch (cause) {
    case StopCause::timed_out:
      return "its time was up";
    case StopCause::silent:
      return "it gave no sign of life";
    case StopCause::abandon:
      return "the step was given up";
    case StopCause::cancel:
      return "the job was cancelled";
    case StopCause::turned_back:
      return "the job turned back";
    case StopCause::shutdown:
      return "the host ended";
    case StopCause::submitted:
      return "what it asks is known";
  }
  return {};
}

/// The end of one call, by the step's phase and by whether it was asked to stop.
class CallEnd {
 public:
  CallEnd(const JobState& job, StepIndex step, const Outcome& outcome, const Rulebook& rules)
      : job_(job),
        index_(step),
        step_(job.steps[step]),
        type_(known_snapshot(job, step)),
        outcome_(outcome),
        rules_(rules) {
    const auto* stopping = std::get_if<Stopping>(&step_.condition);
    if (stopping != nullptr && !keeps_received(job, *stopping, outcome)) cause_ = stopping->cause;
  }

  Entries entries() && {
    entries_.reserve(3);  // hardly ever more
    entries_.push_back(CallEnded{index_, step_.last_call, recorded_kind(), outcome_.output,
                                 outcome_.error, outcome_.used, outcome_.is_suspect,
                                 outcome_.worker});
    if (outcome_.flow && !outcome_.flow->hidden_effect.empty()) {
      entries_.push_back(HiddenEffect{index_, outcome_.flow->hidden_effect});
    }
    if (outcome_.flow) {
      for (const Notice& notice : outcome_.flow->notices) add_notice(notice);
    }
    if (!outcome_.spawns.empty() && goes_on_with(job_, index_, outcome_)) {
      entries_.push_back(
          ChildrenSpawned{index_, static_cast<std::uint32_t>(outcome_.spawns.size())});
    }
    if (type_.is_function) record_deferred(entries_, job_, index_, outcome_);
    if (awaits_cleanup(job_, index_) && is_cleanup_over()) {
      entries_.emplace_back(after_cleanup(job_, after(Ready{})));
    } else if (outcome_.kind == OutcomeKind::succeeded) {
      succeed();
    } else if (step_.phase == Phase::probe && outcome_.kind == OutcomeKind::no_effect) {
      probed_none();
    } else if (cause_) {
      end_stopped(*cause_);
    } else {
      end_unasked();
    }
    return std::move(entries_);
  }

 private:
  [[nodiscard]] bool is_flow() const { return has_bodies(job_, index_); }
  [[nodiscard]] bool is_turn() const { return type_.is_function && step_.phase == Phase::execute; }

  [[nodiscard]] bool is_cleanup_over() const {
    return job_.is_forced || (outcome_.flow && outcome_.flow->ends_cleanup);
  }

  /// A clean-up that cannot go on neither parks nor holds up the compensations (H17).
  void fail_cleanup(StepMoved entry, const Error& error) {
    if (step_.cleanup == CleanupStage::turns) {
      entries_.emplace_back(failed_cleanup(job_, index_, error));
    }
    entries_.emplace_back(after_cleanup(job_, std::move(entry)));
  }

  void add_notice(const Notice& notice) {
    if (!has_notice(job_.notices, notice)) entries_.emplace_back(notice);
  }

  [[nodiscard]] OutcomeKind recorded_kind() const {
    if (!cause_ && is_key_in_use(step_, outcome_)) return OutcomeKind::retry;
    const bool overran = cause_ == StopCause::timed_out || cause_ == StopCause::silent;
    return overran && is_stopped(outcome_.kind) ? OutcomeKind::timed_out : outcome_.kind;
  }

  /// Its process has died or was blocked, and nobody knows through which of its calls (U10).
  [[nodiscard]] bool shares_blame() const {
    return outcome_.is_suspect && outcome_.kind == OutcomeKind::interrupted;
  }

  [[nodiscard]] bool awaits_login() const { return waits_for_login(job_, index_, outcome_.error); }

  /// Suspending is no failure, and neither a host that ends nor another call that brings the
  /// process down is the step's fault (A4, A7).
  [[nodiscard]] bool is_an_attempt() const {
    if (outcome_.kind == OutcomeKind::lost || shares_blame() || awaits_login()) return false;
    if (cause_ == StopCause::shutdown) return outcome_.kind == OutcomeKind::succeeded;
    return cause_ ||
           (outcome_.kind != OutcomeKind::suspended && outcome_.kind != OutcomeKind::interrupted);
  }

  /// The call or its step type declares that this call took no effect (B7). Child jobs and messages
  /// are effects, whatever was declared.
  [[nodiscard]] bool is_declared_without_effect() const {
    if (outcome_.kind == OutcomeKind::retry && outcome_.no_effect) return true;
    if (calls_instance(*job_.definition)) return true;  // Only its success has an effect (I13).
    return outcome_.spawns.empty() && outcome_.messages.empty() && only_reads(job_, index_);
  }

  /// The step as this call leaves it, its next condition still to be said.
  [[nodiscard]] StepMoved after(StepCondition to) const {
    StepMoved entry = moved(job_, index_, std::move(to));
    if (outcome_.kind == OutcomeKind::not_started) return entry;  // nothing of it ran
    entry.resuming = false;
    if (is_an_attempt()) ++entry.attempts;
    entry.in_doubt = leaves_outcome_open(recorded_kind());
    note_unanswered(entry, job_, outcome_, rules_.now);
    note_lost_process(entry, job_, outcome_, rules_);
    if (outcome_.kind == OutcomeKind::crashed) {
      ++entry.crashes_in_row;
    } else if (outcome_.kind != OutcomeKind::lost && outcome_.kind != OutcomeKind::interrupted) {
      entry.crashes_in_row = 0;
    }
    if (outcome_.kind == OutcomeKind::lost) {
      ++entry.lost_in_row;
    } else if (step_.phase != Phase::probe) {  // whose answer does not tell that the step can end
      entry.lost_in_row = 0;
    }
    const bool no_effect = outcome_.kind == OutcomeKind::refused;
    if (step_.phase == Phase::execute && !no_effect && entry.effect == Effect::none &&
        !is_declared_without_effect()) {
      entry.effect = Effect::possible;
    }
    // stepd.flow knows all that its earlier calls started, and refuses only if none of it stands.
    if (step_.phase == Phase::execute && no_effect && is_run_by_host(job_, index_)) {
      entry.effect = Effect::none;
    }
    return entry;
  }

  void succeed() {
    if (cause_ == StopCause::abandon && abandon_beats_success(job_, index_)) {
      const Error late{"stopped",
                       "its call succeeded after that, so any effect without a compensation stays",
                       {}};
      turn_back(entries_, job_, {Cause::Kind::step_abandoned, index_, late}, index_);
    } else if (cause_ == StopCause::abandon && !job_.backward) {
      add_notice({.code = NoticeCode::abandon_too_late, .step = index_});
    }
    StepMoved entry = after(Succeeded{});
    entry.lost_in_row = 0;
    if (step_.phase == Phase::compensate) {
      entry.to = Compensated{};
      const bool had_none = type_.is_function && outcome_.no_effect;
      if (had_none && entry.effect == Effect::possible) entry.effect = Effect::none;
      entry = end_of_compensation(job_, std::move(entry));
    } else {
      if (step_.phase == Phase::probe) entry.attempts = attempts_of_execute();
      entry.phase = Phase::execute;
      entry.effect = Effect::done;
      if (type_.kind == StepKind::saga) drop_empty_compensation(entries_, job_, index_);
    }
    entries_.push_back(std::move(entry));
  }

  void probed_none() {
    StepMoved entry = after(Ready{});
    // The request may still take effect, so the probe is repeated once it is over (C8).
    if (suspend_if_unanswered(entry)) {
      entry.attempts = step_.attempts;
      if (cause_ == StopCause::abandon || job_.backward)
        return end_stopped(cause_.value_or(StopCause::turned_back));
      entries_.emplace_back(std::move(entry));
      return;
    }
    entry.phase = Phase::execute;
    entry.attempts = attempts_of_execute();
    entry.effect = Effect::none;
    const bool pivot_was_given_up = job_.definition->steps[index_].pivot && job_.cancel_wanted;
    if (!job_.backward && !pivot_was_given_up) {
      if (cause_ == StopCause::abandon) {
        return give_up(entries_, job_,
                       {index_, std::move(entry), AbandonReason::operator_verb, error()});
      }
      entries_.push_back(std::move(entry));
      return;
    }
    give_up(entries_, job_,
            {index_,
             std::move(entry),
             AbandonReason::turned_back,
             {"no_effect", "the probe found that the step took no effect", {}}});
  }

  /// A permanent failure that is not the message's fault: a dead letter would fail again when it is
  /// replayed, and the saga would wait without a sign (M12, M18).
  [[nodiscard]] std::optional<ParkReason> dead_end() const {
    if (!is_final(outcome_.kind) || step_.phase != Phase::execute || is_flow()) return std::nullopt;
    if (is_instance(job_) && outcome_.error.code == state_unreadable_code) {
      return ParkReason::state_unreadable;
    }
    const auto letter = letter_of(job_, index_);
    if (letter && letter->chain >= message_limits::chain_max) return ParkReason::chain_limit;
    return std::nullopt;
  }

  void end_unasked() {
    if (makes_no_sense(outcome_, step_.phase)) {
      const bool is_damage = outcome_.error.code == record_damaged_code;
      park(is_damage ? ParkReason::record_damaged : ParkReason::bad_answer);
    } else if (is_flow() && step_.phase == Phase::compensate &&
               outcome_.error.code == effect_left_code) {
      entries_.push_back(after(Left{}));
    } else if (is_turn() && is_workflow_changed(outcome_.kind, outcome_.error)) {
      end_changed_turn();
    } else if (is_turn() && is_patch_missed(outcome_.kind, outcome_.error)) {
      const std::optional<Duration>& pause = outcome_.retry_after;
      entries_.emplace_back(pause ? after(Retrying{{rules_.now + *pause, *pause}})
                                  : after(Ready{}));
    } else if (is_bad_input(outcome_.kind, outcome_.error) && !job_.cancel_wanted) {
      try_another_build(ParkReason::bad_input);
    } else if (is_key_in_use(step_, outcome_)) {
      entries_.emplace_back(until_key_is_free(job_, index_, rules_.now));
    } else if (const auto reason = dead_end()) {
      park(*reason);
    } else if (is_final(outcome_.kind) && step_.phase != Phase::probe) {
      surrender(outcome_.kind == OutcomeKind::refused ? AbandonReason::refused
                                                      : AbandonReason::failed);
    } else if (outcome_.kind == OutcomeKind::suspended) {
      suspend();
    } else if (const auto wait = wait_after_return(step_, outcome_, rules_.now);
               wait && !job_.cancel_wanted) {
      entries_.push_back(after(Retrying{{rules_.now + *wait, *wait}}));
    } else {
      try_again();
    }
  }

  void end_stopped(StopCause cause) {
    switch (cause) {
      case StopCause::timed_out:
      case StopCause::silent:
        if (is_final(outcome_.kind) || makes_no_sense(outcome_, step_.phase)) return end_unasked();
        return try_again();
      case StopCause::abandon:
        return surrender(AbandonReason::operator_verb);
      case StopCause::cancel:
        return surrender(AbandonReason::cancel);
      case StopCause::turned_back:
      case StopCause::submitted:  // see check_back_over
        return surrender(AbandonReason::turned_back);
      case StopCause::shutdown: {
        StepMoved entry = after(Ready{});
        if (const auto reason = not_called_again(entry)) return park_as(std::move(entry), *reason);
        entry.in_doubt = entry.in_doubt || outcome_.kind != OutcomeKind::not_started;
        entry.resuming = step_.resuming && !leaves_outcome_open(outcome_.kind);
        entries_.push_back(std::move(entry));
        return;
      }
    }
  }

  /// The call was told of what it waits for before it began, and waits for it again (W1).
  [[nodiscard]] bool is_over_already(const ChildWait& wait) const {
    const ChildrenState& children = step_.children;
    if (!step_.resuming || children.news) return false;
    if (wait.until == ChildWait::Until::another_settled) return children.settled > wait.seen;
    return !children.open && outcome_.spawns.empty();
  }

  /// What it wanted to be woken for counts with the outcome (M9).
  void end_letter() {
    std::vector<Timeout> timeouts = with_wishes(step_, outcome_, rules_.now);
    const bool changed = timeouts != step_.timeouts;
    engine::end_letter(entries_, after(Ready{}), timeouts);
    if (changed) entries_.push_back(TimeoutsSet{index_, std::move(timeouts)});
    if (!outcome_.checkpoint || step_.version <= type_.version) return;
    StepTypeSnapshot raised = type_;  // the state now has the meaning of this version (M20)
    raised.version = step_.version;
    entries_.push_back(SnapshotCompleted{index_, raised});
  }

  void suspend() {
    if (is_instance(job_)) return end_letter();
    Wait wait = *outcome_.wait;
    if (!wait.key.empty() && step_.ended_waits.size() >= ended_waits_max) {
      return park_as(after(Ready{}), ParkReason::bad_answer,
                     {"too_many_waits",
                      "the step has waited " + std::to_string(ended_waits_max) +
                          " times for events and named sleeps, which is as much as one step may; "
                          "take the rest in steps or jobs of their own",
                      {}});
    }
    if (step_.resuming && wait.due && wait.due->at <= rules_.now && !is_flow()) {
      wait.due = {rules_.now + suspension_min, suspension_min};
    }
    if (step_.cleanup == CleanupStage::check && step_.phase == Phase::execute) {
      entries_.emplace_back(CleanupBegun{index_});
    }
    if (wait.children && !is_turn() && is_over_already(*wait.children)) {
      wait.children.reset();
      wait.due = {rules_.now + suspension_min, suspension_min};
    }
    StepMoved entry = after(Suspended{std::move(wait)});
    entry.resuming = true;
    if (is_turn() || reads_source(*job_.definition)) entry.attempts = 0;
    entries_.push_back(std::move(entry));
  }

  /// A retry may have accepted the differences of this turn beforehand (H3).
  void end_changed_turn() {
    const std::string change = change_in(outcome_.error);
    const Notice accepted{NoticeCode::arguments_accepted, index_, change};
    if (!step_.accepted_once || *step_.accepted_once != any_changed_arguments || change.empty() ||
        has_notice(job_.notices, accepted)) {
      return try_another_build(ParkReason::workflow_changed);
    }
    add_notice(accepted);
    StepMoved entry = after(Ready{});
    entry.attempts = step_.attempts;
    entries_.emplace_back(std::move(entry));
  }

  /// This build does not fit the function's history or the input, which uses no attempt (H3, U4).
  void try_another_build(ParkReason if_none) {
    StepMoved entry = after(Ready{});
    entry.attempts = step_.attempts;
    if (!has_untried_build(job_, index_, rules_.catalogue)) {
      return park_as(std::move(entry), if_none);
    }
    entries_.emplace_back(std::move(entry));
  }

  void try_again() {
    StepMoved entry = after(Ready{});
    if (const auto reason = not_called_again(entry)) return park_as(std::move(entry), *reason);
    // The next call of stepd.flow has no effect of its own, and tells how the body has ended.
    const bool pivot_given_up = job_.definition->steps[index_].pivot && job_.cancel_wanted &&
                                step_.phase == Phase::execute && !is_flow();
    if (pivot_given_up) return surrender_as(std::move(entry), AbandonReason::cancel);
    const RetryPolicy& policy = policy_of(type_, step_.phase);
    if (!policy.allows_another(entry.attempts) &&
        (!is_retried_past_limit(job_, index_) || is_caught_outside(job_, entry, error()))) {
      return surrender_as(std::move(entry), AbandonReason::attempts_used_up);
    }
    Duration wait =
        shares_blame() ? Duration{} : backoff(policy, entry.attempts, {job_.id, index_});
    if (awaits_login()) wait = login_backoff(job_, index_);
    if (outcome_.retry_after) wait = std::max(wait, *outcome_.retry_after);
    entry.to = Retrying{{rules_.now + wait, wait}};
    push_watched(std::move(entry));
  }

  /// A step that fails again and again is to be seen by somebody (A4, C5), and so is a bug in a
  /// workflow function (H4). Unless it has thrown, it may only have met a deploy under way.
  void push_watched(StepMoved entry) {
    const std::string& code = outcome_.error.code;
    const std::uint32_t bug_after = code == "exception" || code == "workflow_bug" ? 1 : 3;
    const bool has_bug = is_turn() && entry.attempts >= bug_after;
    if (has_bug && awaits_cleanup(job_, index_)) return fail_cleanup(std::move(entry), error());
    const bool raise = !step_.attention && (has_bug || keeps_failing(entry));
    entries_.push_back(std::move(entry));
    if (raise) entries_.push_back(AttentionRaised{index_});
  }

  /// A step whose job cannot roll back is retried beyond its attempts (C4). An outbox whose
  /// database is locked has not failed, and neither has a DTM branch that reports its progress.
  [[nodiscard]] bool keeps_failing(const StepMoved& entry) const {
    const bool is_often = entry.attempts >= rules_.attention_after;
    if (step_.phase == Phase::compensate || cleans_up(*job_.definition)) return is_often;
    if (!std::holds_alternative<Retrying>(entry.to)) return false;
    const RetryPolicy& policy = policy_of(type_, step_.phase);
    const std::string& code = outcome_.error.code;
    const bool only_waits = (reads_source(*job_.definition) && code == "database_busy") ||
                            (job_.definition->dtm != DtmType::none && code == "ongoing");
    return (is_often && !only_waits) || (policy.ends() && entry.attempts >= policy.attempts_max);
  }

  /// Whatever attempts it has left.
  [[nodiscard]] std::optional<ParkReason> not_called_again(const StepMoved& entry) const {
    if (entry.crashes_in_row >= rules_.crashes_max) return ParkReason::crashes;
    if (entry.lost_in_row >= rules_.losses_max) return ParkReason::losses;
    if (must_not_repeat(entry)) return ParkReason::effect_in_doubt;
    return std::nullopt;
  }

  [[nodiscard]] bool must_not_repeat(const StepMoved& entry) const {
    return step_.phase == Phase::execute && type_.not_repeatable && !type_.offers_probe &&
           entry.effect == Effect::possible;
  }

  void surrender(AbandonReason reason) { surrender_as(after(Ready{}), reason); }

  /// In compensate and while asking in vain, giving up is parking; else see give_up.
  void surrender_as(StepMoved entry, AbandonReason reason) {
    if (step_.phase == Phase::compensate) {
      return park_as(std::move(entry), ParkReason::compensation_ended);
    }
    const bool asked_in_vain = step_.phase == Phase::probe &&
                               (reason == AbandonReason::attempts_used_up || job_.backward) &&
                               reason != AbandonReason::turned_back &&
                               reason != AbandonReason::cancel;
    if (asked_in_vain) return park_as(std::move(entry), ParkReason::effect_in_doubt);
    if (step_.phase == Phase::probe) {
      entry.phase = Phase::execute;
      entry.attempts = attempts_of_execute();
    }
    if (reason != AbandonReason::cancel && goes_on_without(job_, index_)) {
      // It cannot be replayed, and without it the saga might wait for ever.
      const bool is_lost = is_timeout(step_.letter->type) && reason != AbandonReason::operator_verb;
      if (is_lost) return park_as(std::move(entry), ParkReason::time_out_failed);
      return drop_letter(entries_, job_, std::move(entry), error());
    }
    if (awaits_cleanup(job_, index_) && reason != AbandonReason::operator_verb) {
      return fail_cleanup(std::move(entry), error());
    }
    const bool is_stopped_turn = cause_ && !is_final(outcome_.kind);
    const bool interrupts = reason != AbandonReason::operator_verb &&
                            (is_stopped_turn || (outcome_.flow && outcome_.flow->interrupts));
    give_up(entries_, job_, {index_, std::move(entry), reason, error(), interrupts});
  }

  void park(ParkReason reason) { park_as(after(Ready{}), reason); }

  void park_as(StepMoved entry, ParkReason reason) { park_as(std::move(entry), reason, error()); }
  void park_as(StepMoved entry, ParkReason reason, Error error) {
    if (awaits_cleanup(job_, index_)) return fail_cleanup(std::move(entry), error);
    entry.to = Parked{reason, std::move(error)};
    push_watched(std::move(entry));
  }

  [[nodiscard]] std::uint32_t attempts_of_execute() const {
    return step_.earlier[static_cast<std::size_t>(Phase::execute)].attempts;
  }

  [[nodiscard]] Error error() const {
    // A connector that is stopped before it has sent its request does not know the cause.
    const bool is_unsent = cause_ && outcome_.no_effect && outcome_.error.code == "stopped";
    if (!outcome_.error.code.empty() && !is_unsent) return outcome_.error;
    if (recorded_kind() == OutcomeKind::timed_out && cause_ != StopCause::silent) {
      return {"timed_out", "the call ran longer than its time-out", outcome_.error.details};
    }
    if (cause_) {
      std::string message = "the call was asked to stop, because ";
      message += in_words(*cause_);
      return {"stopped", std::move(message), {}};
    }
    return {"no_reason", "the step gave no reason", {}};
  }

  const JobState& job_;
  StepIndex index_;
  const StepState& step_;
  const StepTypeSnapshot& type_;
  const Outcome& outcome_;
  const Rulebook& rules_;
  std::optional<StopCause> cause_;
  Entries entries_;
};

}  // namespace

bool is_retried_past_limit(const JobState& job, StepIndex step) {
  return job.past_pivot &&
         !(cleans_up(*job.definition) && job.definition->steps[step].retry.attempts_max);
}

bool goes_on_with(const JobState& job, StepIndex step, const Outcome& outcome) {
  const StepState& state = job.steps[step];
  const auto* stopping = std::get_if<Stopping>(&state.condition);
  const bool is_stopping = stopping != nullptr && !keeps_received(job, *stopping, outcome);
  if (is_stopping && stopping->cause == StopCause::abandon && abandon_beats_success(job, step)) {
    return false;
  }
  const bool goes_on = outcome.kind == OutcomeKind::succeeded ||
                       (outcome.kind == OutcomeKind::suspended && !is_stopping);
  if (!goes_on) return false;
  return state.phase == Phase::compensate ||
         (state.phase == Phase::execute && (!job.backward || awaits_cleanup(job, step)));
}

Entries call_over(const JobState& job, StepIndex step, const Outcome& outcome,
                  const Rulebook& rules) {
  if (transaction_of(*job.definition) == step) return check_back_over(job, step, outcome, rules);
  if (outcome.kind == OutcomeKind::refused) {
    const auto unfit = as_bad_input(job, step, outcome, rules.catalogue);
    if (unfit) return CallEnd{job, step, *unfit, rules}.entries();
  }
  return CallEnd{job, step, outcome, rules}.entries();
}

}  // namespace stepd::engine
