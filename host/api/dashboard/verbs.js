// The verbs of an operator: when the state of a job allows them, and what they want to know. What
// only the daemon can tell, as whether anything is left to undo, it tells when it is asked.

import { OPEN_STATES, SETTLED_STATES } from "./marks.js";

const WAITS = ["retrying", "suspended", "parked"];
const UNDER_WAY = ["ready", "running", "stopping", ...WAITS];
const IN_CALL = ["running", "stopping"];
const CALM_REASONS = ["waiting_for_body", "waiting_for_event", "suspended", "running", "ready",
  "compensating", "cleaning_up", "paused"];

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

/** A retry of a job reaches the troubled steps in its bodies, but ends none of their waits. */
function awaitsRetry(job, step) {
  if (!step.workflow_function || step.state !== "suspended") return WAITS.includes(step.state);
  return job.reasons.some(({ code }) => !CALM_REASONS.includes(code));
}

/** The step's `waits_for` has only the first key of a wait for several. */
export function awaitedKeys(step) {
  return step.type === "stepd.events" ? step.args.keys : [step.waits_for];
}

/** Whether the job can still be rolled back. */
function mayRollBack(job) {
  return !job.past_pivot && !job.settles_as;
}

/** Whether the job runs a stored workflow. A function has no versions. */
export function hasVersions({ workflow, steps: [first] }) {
  return Boolean(workflow) && !(first.workflow_function && first.type === workflow.name);
}

/** Whether a new job can be made from this one. */
function mayDerive(job) {
  return isSettled(job) && !isInstance(job) && !job.imported_at;
}

/**
 * By name: `fields` are what the request has beside its id (with a `!` it is needed), and a verb is
 * offered only if `applies(job, step)`.
 */
export const JOB_VERBS = {
  retry: {
    fields: ["reason"],
    applies: (job) => !isSettled(job) &&
      (isDelayed(job) || job.quarantine || job.steps.some((step) => awaitsRetry(job, step))),
  },
  pause: { fields: ["reason"], applies: (job) => !isSettled(job) && job.state !== "paused" },
  resume: { fields: ["reason"], applies: (job) => job.state === "paused" },
  cancel: {
    fields: ["reason"],
    applies: (job) => !isSettled(job) && mayRollBack(job) && job.state !== "compensating",
  },
  force_cancel: {
    fields: ["reason"],
    applies: (job) => Boolean(job.reasons?.some(({ code }) => code === "cleaning_up")),
  },
  priority: { fields: ["priority!", "reason"], applies: (job) => !isSettled(job) },
  reschedule: {
    fields: ["run_at!", "reason"],
    applies: (job) => !isSettled(job) && isDelayed(job),
  },
  rerun: { fields: ["again", "reason"],
    applies: (job) => mayDerive(job) && !job.reruns.whole?.refusal },
  undo: { fields: ["reason"], applies: (job) => Boolean(job.undoable) },
  delete: { fields: [], applies: (job) => isSettled(job) && !job.body_of },
};

/** Of a job that waits for its transaction; others do not show them. */
export const PREPARED_VERBS = {
  check: { fields: [], applies: () => true },
  submit: { fields: ["output"], applies: () => true },
};

export const STEP_VERBS = {
  retry: { fields: ["reason"], applies: (job, step) => WAITS.includes(step.state) },
  skip: {
    fields: ["reason!", "output"],
    applies: (job, step) =>
      !isInstance(job) && UNDER_WAY.includes(step.state) && !IN_CALL.includes(step.state),
  },
  resolve: {
    fields: ["truth!", "reason!", "output"],
    applies: (job, step) => !isInstance(job) && step.state === "parked",
  },
  abandon: {
    fields: ["reason!"],
    applies: (job, step) => UNDER_WAY.includes(step.state) && mayRollBack(job) &&
      !(step.phase === "compensate" && step.state === "parked"),
  },
  event: {
    fields: ["key!", "event"],
    applies: (job, step) => step.state === "suspended" && Boolean(step.waits_for) &&
      !["wait.sleep", "wait.until"].includes(step.type),
  },
  rerun: {
    fields: ["reason"],
    applies: (job, step) =>
      mayDerive(job) && !(job.reruns.step === step.id && job.reruns.from.refusal),
  },
};

const FOR_SETTLED = ["rerun", "undo", "delete"];
const RESUMABLE = ["failed", "compensated"];

/** The states that a bulk action applies to if the filter names none. */
export function statesFor(verb) {
  if (verb === "rerun_failed") return RESUMABLE;
  return FOR_SETTLED.includes(verb) ? SETTLED_STATES : OPEN_STATES;
}
