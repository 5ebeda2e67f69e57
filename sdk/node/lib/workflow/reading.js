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
 */

const COLLECTIONS = ["Set", "Set Iterator", "Map Iterator", "Array Iterator"];
/** @type {WeakMap<Promise<unknown>, Source>} */
const sources = new WeakMap();

/** @param {any} promise */
function markRead(promise) {
  const source = sources.get(promise);
  if (source) source.isHandled = true;
}

// ECMAScript reads `constructor` for each `await`, `for await` and `then`. The answer is Promise,
// so the microtasks keep the order on which recorded histories depend.
const WATCHED = Object.create(Promise.prototype, {
  constructor: {
    get() {
      if (isWatched()) markRead(this);
      return Promise;
    },
  },
});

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
  const source = sources.get(promise);
  return !source || source.isHandled || source.carriers.some(isRead);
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

/** @param {"all" | "allSettled" | "any" | "race"} name */
function combinator(name) {
  const original = Promise[name];
  /** @type {(this: unknown, values: unknown) => Promise<unknown>} */
  function watching(values) {
    const list = this === Promise ? listOf(values) : undefined;
    const parts = list?.flatMap((value) => sources.get(value) ?? []) ?? [];
    const unhandled = parts.filter(({ isHandled }) => !isHandled);
    const combined = Reflect.apply(original, this, [list ?? values]);
    if (unhandled.length === 0) return combined;
    for (const part of unhandled) part.isHandled = false;
    watchReading(combined, (value) => {
      for (const part of unhandled) {
        const hasWon = value !== undefined && part.value === value;
        if (hasWon || name.startsWith("all")) part.carriers.push(combined);
      }
    });
    return combined;
  }
  return { name, original, watching };
}

const COMBINATORS = /** @type {const} */ (["all", "allSettled", "any", "race"]).map(combinator);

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

module.exports = { isRead, markRead, watchCombinators, watchReading };
