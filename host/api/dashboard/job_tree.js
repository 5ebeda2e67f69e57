// A job with its bodies as one run: its steps, the steps inside them, and the calls of both.

import { callsIn } from "./timeline.js";

/**
 * @typedef {{job: any, rows: any[]}} Run
 * @typedef {{path: string, iteration: ?number, handler: boolean, step_paths: string[], run: Run,
 *   undo?: Run, operation?: string, compensation?: boolean, racer?: string,
 *   timed_out?: boolean, label?: string, summary?: object, lost?: boolean,
 *   kept?: boolean}} Body
 * @typedef {{job: string, step: string, path: string, bodies: Body[], from?: number,
 *   next?: ?number, iterations?: {started: number}, winner?: ?string,
 *   kept_below?: number}} Entry A step with bodies.
 * @typedef {{steps: Entry[], truncated: boolean}} Tree
 * @typedef {{job: string, rows: any[], place: (step: any, index: number) => object}} Owner
 */

const STOPS = ["not_needed", "parent_turned_back", "cancelled"]; // These codes are no failures.
const UNDER_WAY = ["ready", "running", "stopping", "retrying", "suspended", "parked"];

/**
 * The time that a step with bodies spent in each phase, from the calls that started them.
 * @param {any} step @param {any[]} calls
 */
function extentsOf(step, calls) {
  return [...new Set(calls.map((call) => call.phase))].map((phase) => {
    const own = calls.filter((call) => call.phase === phase);
    const goesOn = step.phase === phase && UNDER_WAY.includes(step.state);
    return { isExtent: true, phase, from: own[0].from, to: goesOn ? null : own.at(-1).to };
  });
}

/**
 * Whether the call only runs the step's bodies: it is one of stepd.flow, or a function's turn.
 * A step that has an `entry` for no other reason is compensated by a body.
 * @param {any} step @param {any} call
 */
function runsBodies(step, call) {
  return Boolean(step.flow || step.workflow_function ||
    (step.entry && call.phase === "compensate"));
}

/** Of a function's turns, only those that failed are shown. @param {any} step @param {any} call */
function isShown(step, call) {
  return !runsBodies(step, call) ||
    Boolean(step.workflow_function && call.phase === "execute" && call.error);
}

/** Whether anything inside the step has been undone, or may have been. @param {any} step */
function hasUndoneWork({ entry, bodies }) {
  return (entry?.from ?? 0) > 0 || Boolean(entry?.next) || bodies.some((/** @type {any} */ body) =>
    body.steps.some((/** @type {any} */ each) => each.shownState === "compensated"));
}

/**
 * A rollback leaves a function or loop `compensated` even if it has found nothing to undo.
 * @param {any} step @param {any[]} calls @param {any} owner
 */
function stateOf(step, calls, owner) {
  if (step.state === "abandoned" && STOPS.includes(step.error?.code)) return "cancelled";
  const last = calls.findLast((call) => call.phase === "execute");
  if (step.state === "compensated" && (step.flow || step.workflow_function) && last &&
    (step.kept || !hasUndoneWork(step) || (owner.state === "failed" && owner.left.length === 0))) {
    if (owner.error?.step === (step.inBody?.step ?? step).id) return "failed";
    return last.outcome === "succeeded" ? "succeeded" : "cancelled";
  }
  return (step.hasBodies || step.label) && step.state === "suspended" ? "waiting" : step.state;
}

/** The steps of the job that run bodies. @param {{steps: any[]}} job */
export function stepsWithBodies(job) {
  return job.steps.filter((step) => step.flow || step.workflow_function || step.compensate);
}

/**
 * Adds `entry` and `bodies`, each with its `steps`, to the job's steps. A step in a body has its
 * `path`, an `id` that is unique on the page, and `inBody`: the job and step that a verb goes to.
 * Each step has `hasBodies`, `shownState` and `ownCalls`, and an operation or a racer has its name
 * in `operation`.
 * `calls` are by id; a step with bodies has its extents and the calls of all steps inside it.
 * @param {any} job @param {any[]} rows of its journal @param {?Tree} tree
 */
export function joinTree(job, rows, tree) {
  const entries = new Map((tree?.steps ?? []).map((each) => [`${each.job}/${each.step}`, each]));
  const isUndo = job.origin?.kind === "undo";
  /** @type {Map<string, any[]>} */
  const calls = new Map();

  /** @type {(steps: any[], owner: Owner, mark: string) => any[]} */
  function joinSteps(steps, owner, mark) {
    const own = callsIn(owner.rows);
    return steps.map((step, index) => {
      const entry = entries.get(`${owner.job}/${step.id}`);
      const bodies = (entry?.bodies ?? []).map((body) => joinBody(body, mark, entry?.winner));
      const joined = { ...step, entry, bodies, ...owner.place(step, index),
        hasBodies: Boolean(step.flow || step.workflow_function || entry) };
      const inside = bodies.flatMap((body) => body.steps)
        .flatMap((each) => calls.get(each.id) ?? []).filter((call) => !call.isExtent);
      const called = own.get(step.id) ?? [];
      joined.shownState = stateOf(joined, called, joined.inBody?.job ?? job);
      joined.ownCalls = called.filter((/** @type {any} */ call) => isShown(joined, call))
        .map((/** @type {any} */ call) =>
          (joined.compensates ? { ...call, phase: "compensate" } : call));
      const hidden = called.filter((/** @type {any} */ call) => runsBodies(joined, call));
      const all = [...extentsOf(step, hidden), ...joined.ownCalls, ...inside];
      if (all.length > 0) calls.set(joined.id, all);
      return joined;
    });
  }

  /**
   * The ids in a handler are marked, because its steps may have the paths of its body's.
   * @param {Body} body @param {string} above @param {?string} [winner]
   */
  function joinBody(body, above, winner) {
    const name = body.operation ?? body.racer;
    const hasWon = body.racer !== undefined && body.racer === winner;
    const { label, summary, lost, kept } = body;
    const mark = body.handler ? `${above}catch:` : above;
    const latest = (body.undo ?? body.run).job;
    /** @type {Owner} */
    const owner = { job: body.run.job.id,
      rows: [body.run, body.undo].flatMap((run) =>
        (run && (!isUndo || run.job.id > job.id) ? run.rows : [])),
      place: (step, index) => ({ id: mark + body.step_paths[index], path: body.step_paths[index],
        inHandler: body.handler, inBody: { job: latest, step }, compensates: body.compensation,
        timed_out: body.timed_out, kept,
        ...(latest.steps.length === 1 && { operation: name, hasWon, label, summary, lost }) }) };
    return { ...body, id: `${mark}${body.path}/body`, state: latest.state, operation: name,
      hasWon, steps: joinSteps(latest.steps, owner, mark) };
  }

  /** @type {Owner} */
  const outermost = { job: job.id, rows, place: (step) => ({ path: step.id }) };
  return { steps: joinSteps(job.steps, outermost, ""), calls };
}
