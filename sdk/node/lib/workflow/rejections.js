"use strict";
// A function may await a rejected promise many turns later. Node.js would end the process in
// between, so this marks all its promises as handled, and finds the unhandled ones itself.

const { promiseHooks } = require("node:v8");

/**
 * @typedef {object} Trace
 * @property {Trace | undefined} parent
 * @property {number} handlers
 * @property {boolean} isSettled
 * @property {import("./waits.js").Arrival} [cause] The end of this wait has settled the promise.
 * @property {number} [losses] So many of its handlers are those of races that it has lost.
 * @property {(handler: Trace) => void} [onHandler] This is called for its next handler only.
 * @property {() => void} [onSettled]
 */

const TRACE = Symbol("trace");
const ignore = () => {};
/** @type {any[] | undefined} The promises that have settled in the running turn. */
let settled;
/** @type {Promise<unknown> | undefined} */
let newest;
/** @type {Trace["cause"]} */
let cause;
/** @type {Trace | undefined} */
let running;

/** @type {import("node:v8").HookCallbacks} */
const HOOKS = {
  // `then` and `await` make a promise whose parent is the one that they handle.
  init(/** @type {any} */ promise, /** @type {any} */ handled) {
    if (!settled) return;
    /** @type {Trace | undefined} */
    const parent = handled?.[TRACE];
    if (parent) parent.handlers += 1;
    promise[TRACE] = { parent, handlers: 0, isSettled: false };
    newest = promise;
    if (!parent?.onHandler) return;
    parent.onHandler(promise[TRACE]);
    parent.onHandler = undefined;
  },
  // This hook runs before the handler that settles `promise`.
  before(/** @type {any} */ promise) {
    if (!settled) return;
    running = promise[TRACE];
    if (running?.parent) cause = running.parent.cause;
  },
  settled(/** @type {any} */ promise) {
    if (!settled) return;
    settled.push(promise);
    /** @type {Trace | undefined} */
    const trace = promise[TRACE];
    if (!trace) return;
    // `await 1` also makes a child of its function's promise, but a handler never settles first.
    if (trace.parent?.isSettled === false) trace.parent.handlers -= 1;
    trace.parent = undefined;
    trace.isSettled = true;
    if (cause) trace.cause = cause;
    trace.onSettled?.();
  },
};

/** Returns the function that ends the watch. */
function watchPromises() {
  return promiseHooks.createHook(HOOKS);
}

/** @param {() => unknown} work Its promises are not those of the function. */
function unwatched(work) {
  const before = settled;
  settled = undefined;
  work();
  settled = before;
}

/** Returns whether the code that runs is that of a function. */
function isWatched() {
  return settled !== undefined;
}

/** Returns the promise that the function's code has made last. */
function newestPromise() {
  return newest;
}

/** Returns the trace of the promise whose handler has begun last. */
function runningHandler() {
  return running;
}

/** @param {Trace["cause"]} arrival Promises that settle now pass it on to their handlers. */
function setCause(arrival) {
  cause = arrival;
}

/** @type {(promise: any) => Trace | undefined} */
function traceOf(promise) {
  return promise?.[TRACE];
}

/** @type {(work: () => unknown) => Promise<unknown> | undefined} */
function settledBy(work) {
  const count = settled?.length ?? 0;
  work();
  return settled?.[count];
}

/** The rejections of one run of a function. */
class Rejections {
  /** @type {Map<unknown, any> | undefined} The last promise that each error has rejected. */
  #promises;

  beginTurn() {
    settled = [];
  }

  /** `unhandled` is complete once the microtasks have run. */
  endTurn() {
    const promises = settled ?? [];
    settled = undefined;
    newest = undefined;
    cause = undefined;
    running = undefined;
    for (const promise of promises) {
      promise.then(ignore, (/** @type {unknown} */ error) => {
        (this.#promises ??= new Map()).set(error, promise);
      });
    }
  }

  /** @returns {[error: unknown, promise: Promise<unknown>][]} */
  unhandled() {
    if (!this.#promises) return [];
    for (const [error, promise] of this.#promises) {
      // The hooks do not see the handlers of a subclass.
      const isUnhandled = promise[TRACE]?.handlers === 0 && promise.constructor === Promise;
      if (!isUnhandled) this.#promises.delete(error);
    }
    return [...this.#promises];
  }
}

module.exports = {
  Rejections, isWatched, newestPromise, runningHandler, setCause, settledBy, traceOf, unwatched,
  watchPromises,
};
