"use strict";
// After a restore, results can arrive in another order and at other times. This finds an operation
// whose idempotency key would then change. It runs no step, but reuses the results of a run.

const { SHIFT_MS, SILENT, executionOf, takeTurn } = require("./replays.js");

/** @typedef {import("../workflow/operations.js").Operation} Operation */
/** @typedef {import("../workflow/execution.js").Result} Result */
/** @typedef {{ operation: Operation, result?: Result, place: number }} Original */

/**
 * Removes and returns the operation of the first run that this one repeats, or else resembles.
 * @param {Original[]} originals
 * @param {Operation} operation
 */
function takeOriginal(originals, { name, type, digest }) {
  /** @type {((other: Operation) => boolean)[]} */
  const tests = !name.includes("#") ? [(other) => other.name === name] : [
    (other) => other.digest === digest, (other) => other.type === type && other.name.includes("#")];
  for (const test of tests) {
    const index = originals.findIndex(({ operation }) => test(operation));
    if (index >= 0) return originals.splice(index, 1)[0];
  }
  return undefined;
}

/**
 * @param {import("./replays.js").Export} exported
 * @param {Operation[]} operations
 */
function originalsOf({ workflow: { history, results } }, operations) {
  /** @type {Original[]} */
  const originals = operations.map((operation) => ({ operation, place: -1 }));
  for (const [place, result] of [...history?.results ?? [], ...results].entries()) {
    // The losers of `flow.first` get no result, so that the function takes the same branches.
    if (!operations[result.operation].over) {
      Object.assign(originals[result.operation], { result, place });
    }
  }
  return originals;
}

/**
 * Runs the function with another clock, and gives it the latest possible result first. Resolves to
 * the name of the first operation that stepd keys by its digest, and whose digest has changed.
 * @param {import("../registry.js").WorkflowFunction} run
 * @param {import("./replays.js").Export} exported A run that has ended.
 * @param {Operation[]} operations Those that it has started.
 */
async function unstableOperation(run, exported, operations) {
  const originals = originalsOf(exported, operations);
  const execution = executionOf(run, exported);
  /** @type {Map<number, Partial<Original> & { place: number }>} */
  const open = new Map();
  /** @type {import("./replays.js").Turn} */
  const turn = { started_at_ms: exported.workflow.started_at_ms + SHIFT_MS, operations: 0,
    results: [], instance: exported.workflow.instance, state: exported.workflow.state };
  for (let isOrdered = true, time = turn.started_at_ms; ;) {
    const end = await takeTurn(execution, turn, SILENT).catch((error) => ({ error }));
    if (!("start" in end)) return undefined;
    for (const operation of end.start) {
      const original = takeOriginal(originals, operation);
      if (!original) return undefined;
      const { name, digest, isWait } = original.operation;
      if (!isOrdered && !isWait && digest !== operation.digest) return name;
      open.set(operation.number, original);
    }
    for (const operation of end.discard) {
      const state = open.has(operation) ? "cancelled" : "undone";
      open.set(operation, { place: Infinity, result: { operation, state, at_ms: 0 } });
    }
    const [operation, { result }] = [...open]
      .reduce((latest, next) => (next[1].place > latest[1].place ? next : latest));
    if (!result) return undefined;
    isOrdered &&= open.size === 1;
    open.delete(operation);
    time = Math.max(time, result.at_ms + SHIFT_MS) + 1;
    turn.results = [{ ...result, operation, at_ms: time }];
  }
}

module.exports = { unstableOperation };
