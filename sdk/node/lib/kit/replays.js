"use strict";
// The test kit's replays, which run with a shifted clock and skewed random numbers.

const { converted } = require("../inferred.js");
const { isPlain, parse, stringify } = require("../json.js");
const { WorkflowChanged, isPermanent } = require("../workflow/errors.js");
const { Execution } = require("../workflow/execution.js");
const { isolated } = require("../workflow/isolation.js");
const { canonical } = require("../workflow/values.js");

/** @typedef {import("../workflow/execution.js").Turn} Turn */
/** @typedef {import("../workflow/execution.js").Blocked} Blocked */
/** @typedef {Blocked | import("../workflow/execution.js").Returned | { error: any }} End */
/** @typedef {{ shiftMs: number, randomFrom: number }} Skew */
/**
 * What `stepctl job operations` prints.
 * @typedef {object} Export
 * @property {string} step_type
 * @property {string} job
 * @property {string} [outermost_job]
 * @property {string} [first_job]
 * @property {string} step
 * @property {string} tenant
 * @property {string} idempotency_key
 * @property {unknown} args
 * @property {Turn} workflow
 */

// Every field of a date changes, and so does its day of the week.
const SHIFT_MS = ((400 * 24 + 13) * 60 + 37) * 60_000 + 17_123;
const RANDOM_WIDTH = 1e-6;
/** @type {Skew[]} */
const SKEWS = [{ shiftMs: SHIFT_MS, randomFrom: 0 },
  { shiftMs: -SHIFT_MS, randomFrom: 1 - RANDOM_WIDTH }];
// Later numbers are not skewed, so that a loop which draws until it finds a new one ends.
const SKEWED_DRAWS = 1000;
const SILENT = { log: { debug() {}, info() {}, warn() {}, error() {} } };

/**
 * Returns the function that restores the clocks and Math.random.
 * @param {Skew} skew
 */
function applySkew({ shiftMs, randomFrom }) {
  const [RealDate, random, steady] = [Date, Math.random, performance.now];
  const now = () => RealDate.now() + shiftMs;
  let draws = 0;
  globalThis.Date = new Proxy(RealDate, {
    apply: () => new RealDate(now()).toString(),
    construct: (_, args, target) =>
      Reflect.construct(RealDate, args.length > 0 ? args : [now()], target),
    get: (_, name) => (name === "now" ? now : Reflect.get(RealDate, name)),
  });
  performance.now = () => steady.call(performance) + Math.abs(shiftMs);
  Math.random = () => (draws++ < SKEWED_DRAWS ? randomFrom + random() * RANDOM_WIDTH : random());
  return () => {
    [globalThis.Date, Math.random, performance.now] = [RealDate, random, steady];
  };
}

/**
 * @template Value
 * @param {Value} value
 * @returns {Value}
 */
function copyOf(value) {
  return parse(stringify(value));
}

/**
 * Copies what has been received already, and keeps its large numbers and notes.
 * @type {<Value>(value: Value) => Value}
 */
function exactCopyOf(value) {
  return copyOf(isPlain(value) ? value : converted(value, "notes"));
}

/**
 * @param {import("../registry.js").WorkflowFunction} run
 * @param {Export} exported
 * @param {Partial<import("../workflow/execution.js").Identity>} [more]
 */
function executionOf(run, exported, more) {
  const { step_type: stepType, job, outermost_job: outermostJob = job, tenant } = exported;
  const { first_job: firstJob = outermostJob, idempotency_key: idempotencyKey } = exported;
  return new Execution(run, exactCopyOf(exported.args),
    { stepType, job, outermostJob, firstJob, tenant, idempotencyKey, startsAll: true,
      defaults: { ...exported.workflow.memo?.defaults }, ...more });
}

/**
 * Resolves to how the turn ends, and rejects for a bug.
 * @param {Execution} execution
 * @param {Turn} turn The function gets a copy of it, which it may change.
 * @param {import("../workflow/execution.js").Listener} call
 * @param {Skew} [skew]
 * @returns {Promise<End>}
 */
function takeTurn(execution, turn, call, skew) {
  const copy = exactCopyOf(turn);
  return isolated(function* () {
    const restore = skew && applySkew(skew);
    try {
      return yield* execution.take(copy, call);
    } catch (error) {
      if (isPermanent(error)) return { error };
      throw error;
    } finally {
      restore?.();
    }
  }());
}

/** @param {End} end */
function summaryOf(end) {
  if ("text" in end) {
    const stored = end.stored ? ` with {${end.stored.slice(1)}}` : "";
    return `returns ${canonical("output", parse(end.text))}${stored}`;
  }
  if ("error" in end) return `fails with ${end.error.code} (${end.error.message})`;
  const parts = [`starts [${end.start.map(({ text }) => parse(text)).map(
    ({ name, args }) => `${name} ${name.includes("#") ? stringify(args) : ""}`).join(", ")}]`];
  if (end.discard.length > 0) parts.push(`discards the operations [${end.discard}]`);
  if (end.patches.length > 0) parts.push(`has the patches [${end.patches}]`);
  return parts.join(", ");
}

/**
 * Replays the function, and throws unless its last turn ends as `expected`.
 * @param {import("../registry.js").WorkflowFunction} run
 * @param {Export} exported
 * @param {End} expected
 */
async function requireSameReplay(run, exported, expected) {
  for (const skew of SKEWS) {
    const found = await takeTurn(executionOf(run, exported), exported.workflow, SILENT, skew)
      .then(summaryOf, (error) => `throws ${error}`);
    if (found === summaryOf(expected)) continue;
    throw new WorkflowChanged(`${exported.step_type} is not deterministic: it `
      + `${summaryOf(expected)}, but its replay ${found}. Use flow.now(), flow.random() and `
      + "flow.uuid(), and read everything else in a step");
  }
}

module.exports = {
  SHIFT_MS, SILENT, copyOf, exactCopyOf, executionOf, requireSameReplay, takeTurn,
};
