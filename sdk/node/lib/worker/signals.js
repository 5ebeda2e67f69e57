"use strict";
// The signals that ask a worker to leave. The application's own handlers usually close its
// database, so they run only after the calls have ended, or shortly before those would be killed.

const { constants } = require("node:os");
const { killDescendants } = require("./groups.js");

const SIGNALS = /** @type {const} */ (["SIGTERM", "SIGINT"]);
// npm forwards a signal that the whole process group has received, which is no second request.
const SAME_SIGNAL_MS = 300;
// A supervisor kills a process five seconds after it has dismissed it.
const HANDLERS_MS = 4000;
// A call is killed three seconds after the grace period. It has half of that time to obey its stop
// and clean up, and the other half to see a flag that a handler sets.
const AFTER_GRACE_MS = 1500;

/** @typedef {(graceMs: 0 | undefined, signal: NodeJS.Signals) => void} Leave */

/** @type {Set<Function>} The listeners of this process's workers. */
const own = new Set();
let isIntercepting = false;
/** @type {unknown[] | undefined} The application's handlers have returned these. */
let handlerResults;

/**
 * The launcher `tsx` hides its handler from `listeners`, and kills a process in which that does not
 * run at once. So it does not count as the application's.
 * @param {NodeJS.Signals} signal
 */
function handlersOfApplication(signal) {
  const shown = process.listeners(signal);
  return process.rawListeners(signal).filter((each) =>
    !own.has(each) && shown.includes(Reflect.get(each, "listener") ?? each));
}

/** While a worker listens, the application's handlers do not get the signals. */
function intercept() {
  if (isIntercepting) return;
  isIntercepting = true;
  const { emit } = process;
  Reflect.set(process, "emit", (/** @type {any[]} */ ...event) => {
    if (own.size === 0 || !SIGNALS.includes(event[0])) return Reflect.apply(emit, process, event);
    const delayed = handlersOfApplication(event[0]);
    for (const each of process.rawListeners(event[0])) if (!delayed.includes(each)) each(event[0]);
    return true;
  });
  // Node.js looks up `emit` when a signal gets its first listener.
  for (const signal of SIGNALS) {
    const handlers = /** @type {NodeJS.SignalsListener[]} */ (process.rawListeners(signal));
    process.removeAllListeners(signal);
    for (const handler of handlers) process.on(signal, handler);
  }
}

/**
 * Returns a function that stops listening.
 * @param {Leave} leave A second signal skips the grace period.
 */
function onSignals(leave) {
  /** @type {number | undefined} */
  let signalledAt;
  const listener = (/** @type {NodeJS.Signals} */ signal) => {
    signalledAt ??= performance.now();
    leave(performance.now() - signalledAt > SAME_SIGNAL_MS ? 0 : undefined, signal);
  };
  intercept();
  if (own.size === 0) handlerResults = undefined;
  own.add(listener);
  for (const signal of SIGNALS) process.on(signal, listener);
  return () => {
    own.delete(listener);
    for (const signal of SIGNALS) process.off(signal, listener);
  };
}

/**
 * Calls the application's handlers, unless that has happened, and returns their results.
 * @param {NodeJS.Signals} signal
 */
function startHandlers(signal) {
  const report = (/** @type {unknown} */ error) =>
    console.error(`stepd: a handler of ${signal} threw an exception:`, error);
  handlerResults ??= handlersOfApplication(signal).map((handler) => {
    try {
      const result = Reflect.apply(handler, process, [signal, constants.signals[signal]]);
      return typeof result?.then === "function" ? Promise.resolve(result).catch(report) : undefined;
    } catch (error) {
      return Promise.resolve(report(error));
    }
  });
  return handlerResults;
}

/**
 * Calls the application's handlers while calls still run, because those may wait for them.
 * @param {NodeJS.Signals} signal
 * @param {{ graceMs: number, exits: boolean, delaysHandlers?: boolean }} settings
 * @param {() => boolean} isWorking Whether the worker has not yet left.
 */
function scheduleHandlers(signal, { graceMs, exits, delaysHandlers = true }, isWorking) {
  setTimeout(() => {
    if (!isWorking()) return;
    // A handler may exit, and a call's program could then act after the compensation.
    if (exits) process.once("exit", () => isWorking() && killDescendants());
    startHandlers(signal);
  }, delaysHandlers ? graceMs + AFTER_GRACE_MS : 0).unref();
}

/**
 * Runs the application's handlers, and waits for them. One that returns no promise may have begun
 * work all the same, so it lasts until the event loop is empty.
 * @param {NodeJS.Signals} signal
 */
async function runHandlers(signal) {
  const over = new Promise((resolve) => {
    process.once("beforeExit", resolve);
    setTimeout(resolve, HANDLERS_MS).unref();
  });
  await Promise.race([over, Promise.all(startHandlers(signal).map((result) => result ?? over))]);
}

/**
 * Passes a signal on in a process that outlives its workers, once the last of them has left.
 * @param {NodeJS.Signals} signal
 */
function emitForApplication(signal) {
  if (own.size > 0 || handlerResults) return;
  if (handlersOfApplication(signal).length > 0) process.emit(signal, signal);
}

module.exports = { emitForApplication, onSignals, runHandlers, scheduleHandlers };
