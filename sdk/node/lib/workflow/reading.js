"use strict";
// Finds out whether a function has read an event, so that stepd can return the others (rule E12).
// Each handler of a wait's promise counts, except those of the combinators such as Promise.race.
// A combinator passes the question on to its own promise, if that is fulfilled with the event.

const { handlersOf, unwatched } = require("./rejections.js");

/**
 * @typedef {object} Source A wait, or a combinator of sources.
 * @property {number} combinators So many of its promise's handlers belong to combinators.
 * @property {Promise<unknown>[]} carriers These combinators were fulfilled with its value.
 * @property {unknown} [value]
 */

/** @type {WeakMap<Promise<unknown>, Source>} */
const sources = new WeakMap();

/**
 * @param {Promise<unknown>} promise It has no handler yet, so this one runs before the others.
 * @param {(value: unknown) => void} [onValue]
 */
function watchReading(promise, onValue) {
  /** @type {Source} */
  const source = { combinators: 0, carriers: [] };
  sources.set(promise, source);
  unwatched(() => promise.then((value) => {
    source.value = value;
    onValue?.(value);
  }, () => {}));
}

/**
 * @param {Promise<unknown>} promise
 * @returns {boolean}
 */
function isRead(promise) {
  const source = sources.get(promise);
  return !source || handlersOf(promise) !== source.combinators || source.carriers.some(isRead);
}

/** @param {"all" | "allSettled" | "any" | "race"} name */
function combinator(name) {
  const original = Promise[name];
  /** @type {(this: unknown, values: unknown) => Promise<unknown>} */
  function watching(values) {
    const combined = Reflect.apply(original, this, [values]);
    // An iterator cannot be read twice, so its waits count as read.
    if (this !== Promise || !(Array.isArray(values) || values instanceof Set)) return combined;
    const parts = [...values].flatMap((value) => sources.get(value) ?? []);
    if (parts.length === 0) return combined;
    for (const part of parts) part.combinators += 1;
    watchReading(combined, (value) => {
      for (const part of parts) {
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

module.exports = { isRead, watchCombinators, watchReading };
