#pragma once

#include <string>
#include <string_view>

#include "host/core/rules/job_machine.hpp"

/// What several groups of rules share; of no interest outside this room.
namespace stepd::engine {

/// What a cancel is recorded with when nobody said why.
inline constexpr std::string_view cancelled_without_reason = "an operator cancelled the job";

/// Entries for one step, begun from its present state: each rule says only what it changes.
[[nodiscard]] StepMoved moved(const JobState& job, StepIndex step, StepCondition to);

[[nodiscard]] const StepTypeSnapshot& known_snapshot(const JobState& job, StepIndex step);

/// A call of the step's execute phase takes no effect, however it ends (B7).
[[nodiscard]] bool only_reads(const JobState& job, StepIndex step);

/// Its way is forward still, and nothing that would turn it is noted: a cancel is taken and changes
/// something.
[[nodiscard]] bool may_turn_back(const JobState& job);

/// The same for a rollback of its parent, which an inherited pivot does not prevent (F8).
[[nodiscard]] bool may_follow_parent_back(const JobState& job);

/// The pivot runs, or it cannot be told whether it took effect (C4).
[[nodiscard]] bool pivot_is_undecided(const JobState& job);

struct Surrender {
  StepIndex step = 0;
  StepMoved as;  // the step as the event leaves it; `to` is decided here
  AbandonReason reason = AbandonReason::refused;
  Error error;
  bool interrupts = false;  // The step's code has not ended by itself, so a function cleans up.
};
/// Gives a step up: it parks where the job must not turn back, else it is abandoned and the job
/// turns back.
void give_up(Entries& entries, const JobState& job, Surrender surrender);

// Control flow (flow_rules.cpp).

/// Evaluates the conditions of ready steps, and skips those for which none holds (F2). It stops
/// when the budget is spent (B8).
[[nodiscard]] Entries evaluate_conditions(const JobState& job, TimePoint now,
                                          ConditionBudget& budget);
/// A job past a pivot may still roll back for this failure, because the pivot is an enclosing job's
/// and an enclosing step catches the error or is rolling back (F8).
[[nodiscard]] bool is_caught_outside(const JobState& job, const StepMoved& step,
                                     const Error& error);
/// The step is the pivot, and is given up although its body has not rolled back (F8).
[[nodiscard]] bool body_may_pass_pivot(const JobState& job, const Surrender& surrender);
/// The step has succeeded with a body that always passes a pivot without compensation (J5).
[[nodiscard]] bool body_is_irreversible(const JobState& job, StepIndex step);
/// The job's deadline is the `timeout` of its step, and makes it roll back (G4).
[[nodiscard]] bool may_time_out(const JobState& job);
/// What the job that runs a body of this step inherits (F7); `own` holds the step's own `catch`.
[[nodiscard]] Enclosure enclosure_for(const JobState& job, StepIndex step, Enclosure own);
/// The built-in step type, which no catalogue lists.
[[nodiscard]] const StepType& flow_type();

/// Cancels the job for an overlap policy, as far as C4 allows (Q6; admission_rules.cpp).
[[nodiscard]] Decision overlapped(const JobState& job);

/// The job goes backward, or is to once its pivot is decided (C4).
void turn_back_once_decided(Entries& entries, const JobState& job, Cause cause);

/// The job goes backward; `decided` is the step whose own entry stands before this already.
void turn_back(Entries& entries, const JobState& job, Cause cause,
               std::optional<StepIndex> decided);

/// Some build of the step's function can run it, besides that of its last call and those that do
/// not fit its history (H3).
[[nodiscard]] bool has_untried_build(const JobState& job, StepIndex step,
                                     const Catalogue& catalogue);

/// The step is called on the build that its job's pin names from now on, whichever executed it.
void unbind(Entries& entries, const JobState& job, StepIndex step);

/// The message that a call of the step is about; of a consumer and a workflow without its body,
/// which the job has.
[[nodiscard]] std::optional<Letter> letter_of(const JobState& job, StepIndex step);

// Of an instance of a saga (letter_rules.cpp).

/// Until the next letter, or the first of these.
[[nodiscard]] Wait wait_for_letter(const std::vector<Timeout>& timeouts);
/// Its time-outs as the call leaves them.
[[nodiscard]] std::vector<Timeout> with_wishes(const StepState& step, const Outcome& outcome,
                                               TimePoint now);
/// It is done with the letter in its hand and waits for the next; what was counted was of that one
/// (M10).
void end_letter(Entries& entries, StepMoved entry, const std::vector<Timeout>& timeouts);
/// Giving up the letter in its hand does not end it: it has handled one before (M11).
[[nodiscard]] bool goes_on_without(const JobState& job, StepIndex step);
void drop_letter(Entries& entries, const JobState& job, StepMoved entry, Error error);
[[nodiscard]] Decision letter_came(const JobState& job, const GivenEvent& given);
/// The one that ends then, if it has one.
void take_timeout(Entries& entries, const JobState& job, StepIndex step,
                  const std::optional<Due>& due, TimePoint now);

// Of the application's transaction (transaction_rules.cpp).

/// The end of a call that has asked the database. That is asked again, without end, until it or who
/// has committed says what is true (P4, P7).
[[nodiscard]] Entries check_back_over(const JobState& job, StepIndex step, const Outcome& outcome,
                                      const Rulebook& rules);
[[nodiscard]] bool is_about_transaction(const JobState& job, const Verb& verb);
[[nodiscard]] Decision asked_of_transaction(const JobState& job, const Verb& verb);

/// The step is retried even after its attempts are used up, because its job is past a pivot (C4).
/// That holds for a step of a cleanup too, unless its own `retry` says otherwise (C5).
[[nodiscard]] bool is_retried_past_limit(const JobState& job, StepIndex step);

/// What a call wants started or published is, together with an outcome that is no failure; of
/// execute not once the job turns back (W3, M9, C3).
[[nodiscard]] bool goes_on_with(const JobState& job, StepIndex step, const Outcome& outcome);

[[nodiscard]] Entries call_over(const JobState& job, StepIndex step, const Outcome& outcome,
                                const Rulebook& rules);
[[nodiscard]] Decision verb_asked(const JobState& job, const Verb& verb);

}  // namespace stepd::engine
