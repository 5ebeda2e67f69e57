#pragma once

#include <cstdint>

/// Bugs that the tests switch on to see that their checks catch them. They stand in copies of the
/// sources that plant.py writes, and only what links stepd_planted has them.
namespace stepd::engine {

enum class PlantedBug : std::uint8_t {
  none,
  acknowledges_unstored,       // a submit that was not stored is answered as accepted
  acts_before_commit,          // effects happen though their record is not on disk
  compensates_in_any_order,    // without waiting for the steps after
  forgets_attempts,            // the count is lost with the host
  runs_settled_again,          // a retry of a settled job starts a call
  refusal_forgets_effect,      // a clean refusal wipes out an earlier time-out
  compensates_beside_call,     // the way back does not wait for a running call
  takes_late_reports,          // any report ends the call that happens to run
  repeats_after_success,       // a recorded success is run again after a restart
  ignores_policy_end,          // a saga step is retried for ever
  never_compensates_in_doubt,  // only effects that are certain are undone
  loses_given_event,           // an event is marked as recorded, and wakes nobody
  undoes_what_was_kept,        // a rerun takes over effects with the outcomes it keeps
  settles_before_children,     // a job does not wait for the jobs that it started
  forgets_children,            // how they ended is lost with the host
  turns_back_past_pivot,       // a step that cannot go on takes the job back over its pivot
  repeats_without_asking,      // in doubt, though the step's type offers a probe
  repeats_in_doubt,            // what must not be repeated
  starts_while_paused,         // a call
  skip_forgets_effect,         // what a skipped step did before is taken for none
  starts_after_any,            // a step, once one of those that it comes after is done
  forgets_memos,               // what a call saves for good is acknowledged and nowhere
  forgets_checkpoints,         // likewise
  forgets_last_checkpoint,     // that a call leaves with its answer
  saves_when_over,             // a call that has reported still saves
  forgets_arguments,           // what references came to: calls see them as they were sent
  forgets_undos,               // those a compensation asks for: recorded, and none is made
  undoes_again,                // a continued undo compensates what is compensated already
  deletes_what_is_needed,      // a settled job, whatever refers to it
  expires_what_is_needed,      // likewise, by retention
  forgets_early_letters,       // those that came before their saga's instance
  drops_waiting_letters,       // those that wait for an instance at its end
  keeps_name_of_unborn,        // of an instance whose first letter was given up
  starts_second_instance,      // beside one that is live
  takes_message_twice,         // though its id is known
  mixes_letters_up,            // an instance takes the last that waits
  lets_time_outs_wait,         // until no letter waits any more
  publishes_failures,          // what a call wanted published leaves though it has failed
  saves_failures,              // likewise its state
  keeps_cancelled_time_outs,   // of a saga
  forgets_given_up_letters,    // they are neither handled nor dead
  runs_skipped_step,           // its `if` is false
  exceeds_parallel,            // a `for_each` runs one iteration too many at a time
  denies_earlier_iterations,   // a loop that fails reports that it has no effect
  undoes_iterations_at_once,   // whatever `parallel` says
  forgets_handler_undo,        // what a `catch` did is not compensated
  catches_in_doubt,            // without `in_doubt`
  catches_left_effect,         // the handler runs although a compensation was skipped
  hides_left_effect,           // the parent does not list it
  body_forgets_pivot,          // a child started past the pivot may roll back
  gives_up_pivot_body,         // a noted cancel wins when a call of stepd.flow is lost
  ignores_new_marks,           // a body in memory
  reads_only_parent,           // a body that is loaded misses the marks further up
  overtakes_skipped_bodies,    // the step after a skipped one does not wait for them
  sleeps_through_resume,       // a paused body does not tell the store what pauses it
  cancel_discards,             // a prepared job, whatever its database says
  takes_silence_for_no,        // of a database that has not answered
  forgets_what_was_made,       // by a transaction
  forgets_noted_cancel,        // of a prepared job
  hurries_prepared,            // by their deadline
  never_checks_back,           // what nobody has submitted
  keeps_key_of_discarded,      // so that its order is never placed
  exceeds_concurrency,         // a semaphore has one place too many
  loses_release,               // of a call's permit
  grants_newest_first,         // of the waiters
  forgets_admission_time,      // the engine is not told when a rate or breaker lets a waiter go
  forgets_reminder,            // a job that leaves memory misses a grant
  accepts_stale_ticket,        // an update of an earlier request changes the present one
  forgets_to_charge_rate,      // when a permit is used
  admits_two_trials,           // an open breaker
  ignores_replacement,         // the holder is not told that a newer job cancels it
  uses_permit_while_paused,    // that was granted before the pause
  ignores_start_time,          // of a delayed job
  keeps_due_time,              // a schedule that has fired
  advances_without_submit,     // a schedule's due time
  ignores_concurrency,         // every waiter is granted a permit, and may use it
  misnumbers_poison            // the calls of a job that is named poison
};

inline PlantedBug planted_bug = PlantedBug::none;
/// By default a planted bug switches the assertions off, so that the tests' own checks must find
/// it.
inline bool asserts_beside_planted_bug = false;
[[nodiscard]] inline bool planted(PlantedBug bug) { return planted_bug == bug; }

}  // namespace stepd::engine
