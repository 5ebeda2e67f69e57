"use strict";
// Runs turns one after the other, without returning to the event loop. No timer or I/O can
// therefore continue a function during its turn, and the promises that settle are its own.

const { AsyncResource } = require("node:async_hooks");
const { watchCombinators } = require("./combinators.js");
const { unwatched, watchPromises } = require("./rejections.js");

const { nextTick } = process; // A test's fake timers may replace it later.
const SETTLED = Promise.resolve();

/**
 * @typedef {object} Task
 * @property {Generator<unknown, unknown>} work
 * @property {AsyncResource} context It keeps the caller's AsyncLocalStorage.
 * @property {(value: any) => void} resolve
 * @property {(error: unknown) => void} reject
 * @property {boolean} hasFailed
 * @property {unknown} result
 */

/** @type {Task[]} */
const tasks = [];
let finished = 0;
/** @type {Function | undefined} */
let stopWatching;
/** @type {{ waiting?: (() => unknown)[] }} Copies of this package take turns to watch Promise. */
const lock = (/** @type {any} */ (process)[Symbol.for("stepd.turns")] ??= {});

// A tick that a microtask requests runs only when no microtask is left.
const requestTick = () => nextTick(advance);
const advanceAfterMicrotasks = () => SETTLED.then(requestTick);

/**
 * Returns whether the task has ended.
 * @param {Task} task
 */
function resume(task) {
  try {
    const { done, value } = task.context.runInAsyncScope(task.work.next, task.work);
    task.result = value;
    return done;
  } catch (error) {
    task.result = error;
    task.hasFailed = true;
    return true;
  }
}

function advance() {
  if (!stopWatching) {
    if (lock.waiting) return lock.waiting.push(advanceAfterMicrotasks);
    lock.waiting = [];
    stopWatching = watchPromises();
    watchCombinators(true);
  }
  for (; finished < tasks.length; finished += 1) {
    if (!resume(tasks[finished])) return unwatched(advanceAfterMicrotasks);
  }
  watchCombinators(false);
  stopWatching();
  stopWatching = undefined;
  finished = 0;
  for (const resumeCopy of lock.waiting ?? []) resumeCopy();
  lock.waiting = undefined;
  for (const task of tasks.splice(0)) (task.hasFailed ? task.reject : task.resolve)(task.result);
}

/**
 * A turn is a generator, because each promise is costly while hooks watch it.
 * @template Value
 * @param {Generator<unknown, Value>} work It yields to wait until no microtask is left.
 * @returns {Promise<Value>}
 */
function isolated(work) {
  return new Promise((resolve, reject) => {
    const context = new AsyncResource("stepd.turn");
    tasks.push({ work, context, resolve, reject, hasFailed: false, result: undefined });
    if (tasks.length === 1) advanceAfterMicrotasks();
  });
}

module.exports = { isolated };
