// English for those of the daemon's codes that do not read well as they are.

export default {
  "letter.no_subscriber": "no subscriber: add a subscription",
  "letter.no_instance": "waits for a saga instance with this correlation id",
  "letter.already_started": "the saga instance has already started",
  "letter.ended": "the saga instance has ended", "letter.gave_up": "failed permanently",
  "letter.no_correlation": "the body lacks the saga's correlation id",
  "letter.id_taken": "its id is already used by another message",
  "entry.turned_back": "rollback started", "entry.letter_taken": "message received",
  "entry.letter_dropped": "message failed permanently",
  "why.parked": "is parked because {cause}. An operator must decide how it continues.",
  "why.output_too_large": "is parked because its output is too large. It has had its effect, " +
    "which a retry would repeat. Resolve it with a smaller output.",
  "why.cleaning_up": "The function runs its clean-up. Its compensations follow.",
  "park.bad_answer": "its result cannot be recorded", "park.crashes": "it crashed repeatedly",
  "park.effect_in_doubt": "it is unknown whether it took effect",
  "park.past_pivot": "it failed after the pivot, when the job can no longer roll back",
  "park.compensation_ended": "its compensation failed permanently",
  "park.not_stored": "the store refused its record",
  "park.losses": "the daemon or its worker stopped repeatedly while it ran",
  "park.time_out_failed": "the saga's time-out handler failed",
  "park.chain_limit": "a chain of messages reached its limit of 1,000",
  "park.record_damaged": "a record that it needs is damaged",
  "park.state_unreadable": "the saga cannot read its saved state",
  "park.workflow_changed": "the function's code no longer fits its history",
  "park.bad_input": "its arguments are refused",
  "park.unknown": "of an unknown cause", "why.no_error": "no error",
};
