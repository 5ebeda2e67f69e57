#include <algorithm>

#include "base/json/json_children.hpp"
#include "host/core/rules/dtm_verbs.hpp"
#include "host/core/rules/rules.hpp"
#include "model/names.hpp"

/// A job that belongs to an application's transaction: it runs if and only if that is committed,
/// and only the database, or a client that saw the row commit, can report that (P1 to P11).
namespace stepd::engine {
namespace {

const text::JsonText no_output{"null"};

/// A submitted job asks for attention after this many check-backs without an answer (P7).
constexpr std::uint32_t submitted_attention_after = 3;
/// The error code of a check-back that finds a row whose function has not finished (P17).
constexpr std::string_view committed_early_code = "committed_early";

Refused refuse(const JobState& job, const std::string& fact) {
  return {Refused::Why::wrong_state, "job " + to_text(job.id) + " " + fact,
          Hints{{"show_job", to_text(job.id)}}};
}

/// The job goes on, or turns back at once, if that was asked for meanwhile.
void commit_transaction(Entries& entries, const JobState& job, StepMoved as,
                        text::JsonText output) {
  as.to = Succeeded{};
  as.effect = Effect::done;
  as.in_doubt = false;
  as.output = std::move(output);
  // Before anything of it has run (P10).
  if (job.cancel_wanted) entries.push_back(TurnedBack{*job.cancel_wanted});
  entries.push_back(std::move(as));
}

/// Nothing of it ever runs (P5).
void discard(Entries& entries, const JobState& job, StepMoved as) {
  Cause cause{Cause::Kind::transaction,
              as.step,
              {"not_committed",
               "its transaction on \"" + job.definition->transaction->database +
                   "\" was not committed, and cannot be any more",
               {}}};
  as.to = Abandoned{AbandonReason::refused, cause.error};
  as.effect = Effect::none;
  as.in_doubt = false;
  entries.push_back(TurnedBack{std::move(cause)});
  entries.push_back(std::move(as));
}

/// DTM's `abort` is on disk, and waits only for the end of a back-check (Y3).
bool is_aborted(const StepCondition& condition) {
  const auto* stopping = std::get_if<Stopping>(&condition);
  return stopping != nullptr && stopping->cause == StopCause::abandon;
}

/// What a check-back has learned; anything but a word of the database's is no answer (P7).
struct CheckedBack {
  bool is_answer = false;
  bool committed = false;
  text::JsonText output{};
};

CheckedBack learned_from(const Outcome& outcome) {
  if (outcome.kind != OutcomeKind::succeeded) return {};
  text::JsonChildren members;
  const std::string_view committed = members.child(outcome.output.view(), "committed");
  if (committed == "false") return {.is_answer = true};
  if (committed != "true") return {};
  const std::string_view output = members.child(outcome.output.view(), "output");
  return {.is_answer = true,
          .committed = true,
          .output = output.empty() ? no_output : text::JsonText(std::string(output))};
}

/// The step of a prepared job has an output once a submit has arrived.
bool needs_attention(const StepState& state, const Outcome& outcome, std::uint32_t attempts,
                     const Rulebook& rules) {
  if (outcome.error.code == committed_early_code || attempts >= rules.attention_after) return true;
  return !state.output.empty() && attempts >= submitted_attention_after;
}

class TransactionVerb {
 public:
  TransactionVerb(const JobState& job, const Verb& verb, StepIndex step)
      : job_(job), verb_(verb), step_(step), condition_(job.steps[step].condition) {}

  Decision submit() && {
    const auto* running = std::get_if<Running>(&condition_);
    if (is_submitted()) return Ignored{};
    act();
    if (verb_.asks_database) {
      // The step keeps the output, in case the row has none. A check-back under way decides, too.
      StepMoved entry = moved(job_, step_, waits() ? Ready{} : condition_);
      if (job_.steps[step_].output.empty()) entry.output = output();
      entries_.push_back(std::move(entry));
    } else if (running || std::holds_alternative<Stopping>(condition_)) {
      // Its answer is known; what comes after it waits until that call is over (A8).
      const std::uint64_t call = job_.steps[step_].last_call;
      StepMoved entry = moved(job_, step_, Stopping{call, StopCause::submitted});
      entry.output = output();
      entries_.push_back(std::move(entry));
    } else {
      commit_transaction(entries_, job_, moved(job_, step_, Ready{}), output());
    }
    return std::move(entries_);
  }

  Decision check() && {
    if (!waits()) return Ignored{};
    return Entries{moved(job_, step_, Ready{})};
  }

  /// It waits for its database's word; what has been asked already is not asked again.
  Decision cancel() && {
    act();
    if (job_.cancel_wanted) return std::move(entries_);
    const std::string_view reason = verb_.reason.empty() ? cancelled_without_reason : verb_.reason;
    entries_.push_back(
        CancelNoted{{Cause::Kind::cancel, 0, {"cancelled", std::string(reason), {}}}});
    if (waits()) entries_.push_back(moved(job_, step_, Ready{}));
    return std::move(entries_);
  }

  /// For a database that is gone for good.
  Decision resolve() && {
    // Ready for long, as no plugin is there that could ask, counts as well.
    const bool has_no_answer = std::holds_alternative<Retrying>(condition_) ||
                               std::holds_alternative<Parked>(condition_) ||
                               std::holds_alternative<Ready>(condition_);
    // DTM's `abort` decides without a back-check, and overrules one that is under way (Y3).
    const bool is_dtm = is_dtm_transaction(*job_.definition);
    if (is_dtm && verb_.truth == Verb::Truth::none && is_in_call(job_.steps[step_]) &&
        !is_submitted()) {
      act();
      const Stopping aborted{job_.steps[step_].last_call, StopCause::abandon};
      if (!is_aborted(condition_)) entries_.push_back(moved(job_, step_, aborted));
      return std::move(entries_);
    }
    if (!has_no_answer && !(waits() && is_dtm)) {
      return refuse(job_, "is decided by the database \"" + database() +
                              "\": you can resolve the transaction only if the database has not "
                              "answered; use check to query it");
    }
    if (verb_.truth == Verb::Truth::undone) {
      return refuse(job_,
                    "has nothing to undo yet: resolve its transaction as done, which runs the "
                    "job, or as none, which discards it");
    }
    act();
    StepMoved as = moved(job_, step_, Ready{});
    if (verb_.truth == Verb::Truth::done) {
      commit_transaction(entries_, job_, std::move(as), output());
    } else {
      discard(entries_, job_, std::move(as));
    }
    return std::move(entries_);
  }

 private:
  [[nodiscard]] const std::string& database() const {
    return job_.definition->transaction->database;
  }
  [[nodiscard]] bool waits() const {
    return std::holds_alternative<Suspended>(condition_) ||
           std::holds_alternative<Retrying>(condition_) ||
           std::holds_alternative<Parked>(condition_);
  }
  [[nodiscard]] bool is_submitted() const {
    const auto* stopping = std::get_if<Stopping>(&condition_);
    return stopping && stopping->cause == StopCause::submitted;
  }
  /// A verb without an output keeps that of an earlier submit.
  [[nodiscard]] text::JsonText output() const {
    if (!verb_.output.empty()) return verb_.output;
    return job_.steps[step_].output.empty() ? no_output : job_.steps[step_].output;
  }
  void act() {
    entries_.push_back(
        OperatorActed{std::string(name_of(verb_.kind)), verb_.request_id, verb_.actor, verb_.reason,
                      verb_.step.empty() ? std::nullopt : std::optional(step_), verb_.content});
  }

  const JobState& job_;
  const Verb& verb_;
  StepIndex step_;
  const StepCondition& condition_;
  Entries entries_;
};

}  // namespace

Entries check_back_over(const JobState& job, StepIndex step, const Outcome& outcome,
                        const Rulebook& rules) {
  const StepState& state = job.steps[step];
  const auto* stopping = std::get_if<Stopping>(&state.condition);
  CheckedBack said = learned_from(outcome);
  CallEnded ended{step, state.last_call, outcome.kind, outcome.output, outcome.error, outcome.used};
  if (outcome.kind == OutcomeKind::succeeded && !said.is_answer) {
    ended.outcome = OutcomeKind::bad_answer;
    ended.error = {"no_answer",
                   job.definition->steps[step].type +
                       " tells neither that the transaction was committed nor that it was not",
                   {}};
  }
  Entries entries{std::move(ended)};
  StepMoved as = moved(job, step, Ready{});
  as.resuming = false;
  if (outcome.kind != OutcomeKind::not_started) ++as.attempts;
  if (is_aborted(state.condition)) said = {.is_answer = true};
  if (stopping && stopping->cause == StopCause::submitted) {
    commit_transaction(entries, job, std::move(as), state.output);
  } else if (said.committed) {
    const bool uses_submitted = said.output == no_output && !state.output.empty();
    commit_transaction(entries, job, std::move(as), uses_submitted ? state.output : said.output);
  } else if (said.is_answer) {
    discard(entries, job, std::move(as));
  } else if (stopping && stopping->cause == StopCause::shutdown) {
    entries.push_back(std::move(as));
  } else {
    const RetryPolicy& policy = policy_of(known_snapshot(job, step), Phase::execute);
    const std::uint32_t attempts = std::max(as.attempts, 1U);
    const Duration wait = std::max(backoff(policy, attempts, {job.id, step}),
                                   outcome.retry_after.value_or(Duration::zero()));
    const bool raise = !state.attention && needs_attention(state, outcome, attempts, rules);
    as.to = Retrying{{rules.now + wait, wait}};
    entries.push_back(std::move(as));
    if (raise) entries.push_back(AttentionRaised{step});
  }
  return entries;
}

bool is_about_transaction(const JobState& job, const Verb& verb) {
  if (verb.kind == Verb::Kind::submit || verb.kind == Verb::Kind::check) return true;
  if (!is_prepared(job)) return false;
  const bool names_it = verb.step == transaction_step && verb.kind != Verb::Kind::retry;
  return names_it || verb.kind == Verb::Kind::cancel || verb.kind == Verb::Kind::pause;
}

Decision asked_of_transaction(const JobState& job, const Verb& verb) {
  const auto step = transaction_of(*job.definition);
  if (!step) {
    return refuse(job, "has no transaction and starts automatically: there is nothing to " +
                           std::string(name_of(verb.kind)));
  }
  const bool submits = verb.kind == Verb::Kind::submit;
  if (submits &&
      (job.settled == SettledState::discarded || is_aborted(job.steps[*step].condition))) {
    return Refused{Refused::Why::discarded,
                   "job " + to_text(job.id) +
                       " was discarded, because its transaction had not been committed and can no "
                       "longer commit: prepare a new job",
                   {{"show_job", to_text(job.id)}}};
  }
  if (!is_prepared(job)) return Ignored{};
  TransactionVerb asked{job, verb, *step};
  switch (verb.kind) {
    case Verb::Kind::submit:
      return std::move(asked).submit();
    case Verb::Kind::check:
      return std::move(asked).check();
    case Verb::Kind::cancel:
      return std::move(asked).cancel();
    case Verb::Kind::resolve:
      return std::move(asked).resolve();
    case Verb::Kind::pause:
      return refuse(job, "is prepared and not running, so it cannot be paused; you can cancel it");
    default:
      return refuse(job, "is decided by the database \"" + job.definition->transaction->database +
                             "\" alone: its transaction cannot be skipped or abandoned");
  }
}

}  // namespace stepd::engine
