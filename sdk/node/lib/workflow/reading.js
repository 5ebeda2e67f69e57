"use strict";
// Finds out whether a function has read an event, so that stepd can return the others (rule E12).
// Each handler of a wait's promise counts, except those of the combinators such as Promise.race.
// A combinator passes the question on to its own promise, if that is fulfilled with the event.

const { isWatched, unwatched } = require("./rejections.js");

/**
 * @typedef {object} Source A wait, or a combinator of sources.
 * @property {boolean} isHandled Something other than a combinator has handled its promise.
 * @property {Promise<unknown>[]} carriers These combinators were fulfilled with its value.
 * @property {unknown} [value]
 * @property {() => void} [onRead]
 */

const COLLECTIONS = ["Set", "Set Iterator", "Map Iterator", "Array Iterator"];
/** @type {WeakMap<Promise<unknown>, Source>} */
const sources = new WeakMap();

/** This is true while handlers only pass a value on. */
let isPassingOn = false;

/** @param {any} promise */
function markRead(promise) {
  const source = sources.get(promise);
  if (source) source.isHandled = true;
  source?.onRead?.();
}

/**
 * Calls `onRead` whenever the function handles this promise from now on.
 * @type {(promise: Promise<unknown>, onRead: () => void) => void}
 */
function whenRead(promise, onRead) {
  const source = sources.get(promise);
  if (source) source.onRead = onRead;
}

/** @type {<Value>(work: () => Value) => Value} The handlers that `work` adds do not count. */
function withoutReading(work) {
  const before = isPassingOn;
  isPassingOn = true;
  try {
    return work();
  } finally {
    isPassingOn = before;
  }
}

// ECMAScript reads `constructor` for each `await`, `for await` and `then`. The answer is Promise,
// so the microtasks keep the order on which recorded histories depend.
const WATCHED = Object.setPrototypeOf({
  get constructor() {
    if (isWatched() && !isPassingOn) markRead(this);
    return Promise;
  },
  /** @type {(onValue: any, onError: any) => Promise<unknown>} */
  then(onValue, onError) {
    const chain = () => Promise.prototype.then.call(this, onValue, onError);
    return typeof onValue === "function" ? chain() : passOn([this], true, chain);
  },
}, Promise.prototype);

/**
 * @param {Promise<unknown>} promise It has no handler yet, so this one runs before the others.
 * @param {(value: unknown) => void} [onValue]
 */
function watchReading(promise, onValue) {
  /** @type {Source} */
  const source = { isHandled: false, carriers: [] };
  sources.set(promise, source);
  unwatched(() => promise.then((value) => {
    source.value = value;
    onValue?.(value);
  }, () => {}));
  Object.setPrototypeOf(promise, WATCHED);
}

/**
 * @param {Promise<unknown>} promise
 * @returns {boolean}
 */
function isRead(promise) {
  const reached = new Set([promise]);
  for (const each of reached) {
    const source = sources.get(each);
    if (!source || source.isHandled) return true;
    for (const carrier of source.carriers) reached.add(carrier);
  }
  return false;
}

/**
 * Returns nothing for a generator, whose code must run between the combinator's own steps.
 * @param {any} values
 * @returns {any[] | undefined}
 */
function listOf(values) {
  if (Array.isArray(values)) return values;
  return COLLECTIONS.includes(values?.[Symbol.toStringTag]) ? [...values] : undefined;
}

/**
 * Returns the promise that `combine` makes, which gets the values of all in the list, or of one.
 * @param {any[]} list
 * @param {boolean} takesAll
 * @param {() => Promise<unknown>} combine
 */
function passOn(list, takesAll, combine) {
  if (isPassingOn || !isWatched()) return combine();
  const parts = list.flatMap((value) => sources.get(value) ?? []);
  if (parts.length === 0) return combine();
  const combined = withoutReading(combine);
  watchReading(combined, (value) => {
    for (const part of parts) {
      if (!takesAll && (value === undefined || part.value !== value)) continue;
      part.carriers.push(combined);
      part.onRead?.();
    }
  });
  return combined;
}

/** @param {"all" | "allSettled" | "any" | "race" | "resolve"} name */
function combinator(name) {
  const original = Promise[name];
  /** @type {(this: unknown, values: any) => Promise<unknown>} */
  function watching(values) {
    const list = this === Promise && name !== "resolve" ? listOf(values) : undefined;
    const combine = () => Reflect.apply(original, this, [list ?? values]);
    if (list) return passOn(list, name.startsWith("all"), combine);
    return this === Promise && name === "resolve" && sources.has(values) ? values : combine();
  }
  return { name, original, watching };
}

const COMBINATORS = /** @type {const} */ (["all", "allSettled", "any", "race", "resolve"])
  .map(combinator);

/**
 * Replaces the combinators while turns run, unless the application has replaced or frozen them.
 * @param {boolean} isOn
 */
function watchCombinators(isOn) {
  for (const { name, original, watching } of COMBINATORS) {
    if (Promise[name] !== (isOn ? original : watching)) continue;
    Reflect.set(Promise, name, isOn ? watching : original);
  }
}

module.exports = { isRead, markRead, watchCombinators, watchReading, whenRead, withoutReading };
