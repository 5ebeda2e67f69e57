// The verbs of an operator: when the state of a job allows them, and what they want to know. What
// only the daemon can tell, as whether anything is left to undo, it tells when it is asked.

import { OPEN_STATES, SETTLED_STATES } from "./marks.js";

const WAITS = ["retrying", "suspended", "parked"];
const UNDER_WAY = ["ready", "running", "stopping", ...WAITS];
const IN_CALL = ["running", "stopping"];

export function isSettled(job) {
  return SETTLED_STATES.includes(job.state);
}

/** Whether the job is an instance of a message saga. */
function isInstance(job) {
  return job.message?.id === null;
}

/** Whether the job still waits for its start time, which a retry ends. */
function isDelayed(job) {
  return new Date(job.run_at) > Date.now() && job.steps.every((step) => step.calls === 0);
}

/** The first reason that holds against it, by its key among the words; null: nothing does. */
function against(...reasons) {
  return reasons.find(([holds]) => holds)?.[1] ?? null;
}

/**
 * By name: `fields` are what the request has beside its id (with a `!` it is needed), and
 * `obstacle(job, step)` tells what keeps it from being asked: a key among the words, or a plan with
 * the daemon's `refusal`.
 */
export const JOB_VERBS = {
  retry: {
    fields: ["reason"],
    obstacle: (job) => against([isSettled(job), "no.settled"],
      [!isDelayed(job) && !job.quarantine && !job.steps.some((step) => WAITS.includes(step.state)),
        "no.nothing_waits"]),
  },
  pause: {
    fields: ["reason"],
    obstacle: (job) => against([isSettled(job), "no.settled"],
      [job.state === "paused", "no.paused"]),
  },
  resume: {
    fields: ["reason"],
    obstacle: (job) => against([job.state !== "paused", "no.not_paused"]),
  },
  cancel: {
    fields: ["reason"],
    obstacle: (job) => against([isSettled(job), "no.settled"], [job.past_pivot, "no.past_pivot"],
      [job.settles_as, "no.in_finally"], [job.state === "compensating", "no.turned_back"]),
  },
  priority: {
    fields: ["priority!", "reason"],
    obstacle: (job) => against([isSettled(job), "no.settled"]),
  },
  reschedule: {
    fields: ["run_at!", "reason"],
    obstacle: (job) => against([isSettled(job), "no.settled"], [!isDelayed(job), "no.not_delayed"]),
  },
  rerun: {
    fields: ["reason"],
    obstacle: (job) => against([isInstance(job), "no.instance"], [!isSettled(job), "no.open"],
      [job.imported_at, "no.imported"], [job.reruns.whole?.refusal, job.reruns.whole]),
  },
  undo: {
    fields: ["reason"],
    obstacle: (job) => against([isInstance(job), "no.instance"],
      [job.state !== "succeeded", "no.not_succeeded"],
      [job.undo?.state === "compensated", "no.undone"], [job.imported_at, "no.imported"]),
  },
  delete: { fields: [], obstacle: (job) => against([!isSettled(job), "no.open"]) },
};

/** Of a job that waits for its transaction; others do not show them. */
export const PREPARED_VERBS = {
  check: { fields: [], obstacle: () => null },
  submit: { fields: ["output"], obstacle: () => null },
};

export const STEP_VERBS = {
  retry: {
    fields: ["reason"],
    obstacle: (job, step) => against([!WAITS.includes(step.state), "no.step_waits_not"]),
  },
  skip: {
    fields: ["reason!", "output"],
    obstacle: (job, step) => against([isInstance(job), "no.instance"],
      [IN_CALL.includes(step.state), "no.in_call"],
      [!UNDER_WAY.includes(step.state), "no.step_not_under_way"]),
  },
  resolve: {
    fields: ["truth!", "reason!", "output"],
    obstacle: (job, step) => against([isInstance(job), "no.instance"],
      [step.state !== "parked", "no.step_not_parked"]),
  },
  abandon: {
    fields: ["reason!"],
    obstacle: (job, step) => against([!UNDER_WAY.includes(step.state), "no.step_not_under_way"],
      [job.past_pivot, "no.past_pivot"], [job.settles_as, "no.in_finally"],
      [step.phase === "compensate" && step.state === "parked", "no.given_up"]),
  },
  event: {
    fields: ["event"],
    obstacle: (job, step) =>
      against([step.state !== "suspended" || !step.waits_for, "no.waits_for_no_event"]),
  },
  rerun: {
    fields: ["reason"],
    obstacle: (job, step) => against([isInstance(job), "no.instance"], [!isSettled(job), "no.open"],
      [job.imported_at, "no.imported"],
      [job.reruns.step === step.id && job.reruns.from.refusal, job.reruns.from]),
  },
};

const FOR_SETTLED = ["rerun", "undo", "delete"];
const RESUMABLE = ["failed", "compensated"];

/** The states that a bulk action applies to if the filter names none. */
export function statesFor(verb) {
  if (verb === "rerun_failed") return RESUMABLE;
  return FOR_SETTLED.includes(verb) ? SETTLED_STATES : OPEN_STATES;
}
