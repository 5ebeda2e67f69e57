"use strict";
// A function may await a rejected promise many turns later. Node.js would end the process in
// between, so this marks all its promises as handled, and finds the unhandled ones itself.

const { promiseHooks } = require("node:v8");

/**
 * @typedef {object} Trace
 * @property {Trace | undefined} parent
 * @property {number} handlers
 * @property {boolean} isSettled
 * @property {Promise<unknown>[]} [followers] awaiting.js explains them.
 * @property {() => void} [onHandler]
 */

const TRACE = Symbol("trace");
const ignore = () => {};
/** @type {any[] | undefined} The promises that have settled in the running turn. */
let settled;
/** @type {Promise<unknown> | undefined} */
let newest;
/** @type {Promise<unknown> | undefined} The engine is about to pass its resolvers to a `then`. */
let expected;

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
    expected = undefined;
    parent?.onHandler?.();
  },
  // If a promise has been resolved with another, this job calls that one's `then`.
  before: expectFollower,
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

/** @param {Promise<unknown> | undefined} promise */
function expectFollower(promise) {
  expected = promise;
}

function expectedFollower() {
  return expected;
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
  /** @type {((error: unknown) => boolean) | undefined} It selects the later errors that count. */
  counts;

  beginTurn() {
    settled = [];
  }

  /** `unhandled` is complete once the microtasks have run. */
  endTurn() {
    const [promises, { counts }] = [settled ?? [], this];
    settled = undefined;
    newest = expected = undefined;
    for (const promise of promises) {
      Promise.prototype.then.call(promise, ignore, (/** @type {unknown} */ error) => {
        if (!counts || counts(error)) (this.#promises ??= new Map()).set(error, promise);
      });
    }
  }

  /** Does the same within a turn. If this returns true, microtasks may still add errors. */
  collect() {
    const hasNew = settled?.some(traceOf);
    this.endTurn();
    this.beginTurn();
    return hasNew;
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
  Rejections, expectFollower, expectedFollower, isWatched, newestPromise, settledBy, traceOf,
  unwatched, watchPromises,
};
