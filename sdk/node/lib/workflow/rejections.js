"use strict";
// A function may await a rejected promise many turns later. Node.js would end the process in
// between, so this marks all its promises as handled, and finds the unhandled ones itself.

const { promiseHooks } = require("node:v8");
const { Round, extended, latest } = require("./order.js");

/** @typedef {import("./background.js").Background} Background */
/**
 * @typedef {object} Trace
 * @property {Trace | undefined} parent
 * @property {number} handlers
 * @property {boolean} isSettled
 * @property {Round} round The promise was made in this round.
 * @property {Round["path"]} madeOn
 * @property {Round["path"]} settledOn
 * @property {number} time When it last settled or, before that, when it was made.
 * @property {Round["arrival"]} cause The end of this operation has settled the promise.
 * @property {Background["running"]} maker This handler was running when the promise was made.
 * @property {Background["running"]} settler
 * @property {Trace[]} [parts] A combinator has got the results of these promises.
 * @property {boolean} [isCollected] A combinator has got its result.
 * @property {boolean} [isBuiltIn] Its handler belongs to a combinator such as Promise.all.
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
let round = new Round();
let clock = 0;
/** @type {Trace | undefined} */
let running;
/** @type {Background | undefined} */
let background;

/** @param {Trace} handler Returns the path on which it runs. */
function pathOf(handler) {
  // A promise that was resolved with a thenable runs a second job, which calls `then`.
  if (handler.isSettled) return handler.settledOn;
  const { parent, madeOn } = handler;
  if (handler.round !== round) return parent?.settledOn;
  if (!parent?.cause) return madeOn;
  // No path holds the round's own result, which is what settles a promise of an earlier round.
  const hasEnded = parent.time < handler.time || parent.round !== round;
  return hasEnded ? extended(madeOn, parent.cause) : parent.settledOn;
}

/** @type {import("node:v8").HookCallbacks} */
const HOOKS = {
  // `then` and `await` make a promise whose parent is the one that they handle.
  init(/** @type {any} */ promise, /** @type {any} */ handled) {
    if (!settled) return;
    /** @type {Trace | undefined} */
    const parent = handled?.[TRACE];
    if (parent) parent.handlers += 1;
    const maker = background?.running;
    if (maker && parent) maker.hasEnded = false;
    promise[TRACE] = { parent, handlers: 0, isSettled: false, round, madeOn: round.path,
      settledOn: undefined, time: ++clock, cause: undefined, maker, settler: undefined };
    newest = promise;
    if (!parent?.onHandler) return;
    parent.onHandler(promise[TRACE]);
    parent.onHandler = undefined;
  },
  // This hook runs before the handler that settles `promise`.
  before(/** @type {any} */ promise) {
    if (!settled) return;
    running = promise[TRACE];
    round.path = running && pathOf(running);
    if (running) round.endsInProgram = !running.isBuiltIn;
    if (!running?.isBuiltIn) round.noteHandler();
    background?.enter(running, round.arrival);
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
    trace.time = ++clock;
    trace.settledOn = round.path;
    trace.cause = trace.round === round ? round.latestSince(trace.madeOn) : round.arrival;
    trace.settler = background?.running;
    if (trace.settler) trace.settler.result = latest([trace.settler.result, trace.cause]);
    if (trace.settler && trace !== running) trace.settler.hasSettled = true;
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

/**
 * @param {Round["arrival"]} arrival The function is about to be given this result.
 * @param {Background | undefined} ofFunction
 */
function beginRound(arrival, ofFunction) {
  background = ofFunction;
  return (round = new Round(arrival));
}

/** Returns whether this round has ended in a handler of the program, and awaits nothing new. */
function isDeadEnd() {
  return round.endsInProgram && traceOf(newest)?.round !== round;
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
    round = new Round();
    running = undefined;
    background = undefined;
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
  Rejections, beginRound, isDeadEnd, isWatched, newestPromise, runningHandler, settledBy, traceOf,
  unwatched, watchPromises,
};
