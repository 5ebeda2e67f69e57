"use strict";
// Finds out whether a function has read an event, so that stepd can return the others (rule E12).
// Each handler of a wait's promise counts, except the built-in ones that only resolve another
// promise, as in Promise.race. If that promise gets the event, the question passes on to it.

const { isProxy } = require("node:util").types;
const { FOLLOWED, followed, isResolver } = require("./awaiting.js");
const { isWatched, settledBy, traceOf, unwatched } = require("./rejections.js");

/**
 * @typedef {object} Source A wait, or a promise to which its value may pass.
 * @property {boolean} isHandled It has a handler that does more than pass the value on.
 * @property {Promise<unknown>[]} carriers These promises have settled because of it.
 * @property {Source[]} parts These were given to the combinator that has made this promise.
 * @property {unknown} [value]
 * @property {() => void} [onRead]
 */

/** @type {WeakMap<Promise<unknown>, Source>} */
const sources = new WeakMap();

/** This is true while handlers only pass a value on. */
let isPassingOn = false;
/** @type {{ part: Promise<unknown>, combined: Promise<unknown> | undefined } | undefined} */
let announced;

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

/** @type {(source: Source, carrier: Promise<unknown>) => void} */
function carry(source, carrier) {
  source.carriers.push(carrier);
  source.onRead?.();
}

/** @param {Promise<unknown>} promise It can be watched only from before its first handler. */
function sourceFor(promise) {
  const isFresh = traceOf(promise)?.handlers === 0 && Object.isExtensible(promise)
    && [Promise.prototype, FOLLOWED].includes(Object.getPrototypeOf(promise));
  if (isFresh) watchReading(promise);
  return sources.get(promise);
}

/**
 * Makes the promise of Promise.all or Promise.allSettled a carrier of its parts.
 * @type {(combined: Promise<unknown>, source: Source) => void}
 */
function carryParts(combined, { parts, value }) {
  if (parts.length === 0 || !Array.isArray(value)) return;
  const values = new Set(value.flatMap((each) => (isProxy(each) ? [each]
    : [each, Object.getOwnPropertyDescriptor(Object(each), "value")?.value])));
  for (const part of parts.splice(0)) {
    if ("value" in part && values.has(part.value)) carry(part, combined);
  }
}

// ECMAScript reads `constructor` for each `await`, `for await` and `then`. The answer is Promise,
// so the microtasks keep the order on which recorded histories depend.
const WATCHED = Object.setPrototypeOf({
  get constructor() {
    if (isWatched() && !isPassingOn) markRead(this);
    return Promise;
  },
  /** @type {(this: Promise<unknown>, onValue: any, onError: any) => Promise<unknown>} */
  then(onValue, onError) {
    return followed(this, onValue, onError, watchedThen);
  },
}, FOLLOWED);

/** @type {(this: Promise<unknown>, onValue: any, onError: any) => Promise<unknown>} */
function watchedThen(onValue, onError) {
  const combined = announced?.part === this ? announced.combined : undefined;
  if (announced && !sources.has(announced.part)) markRead(this); // Its `then` calls this one.
  announced = undefined;
  const source = sources.get(this);
  const hasHandler = typeof onValue === "function";
  if (!source || isPassingOn || !isWatched() || (hasHandler && !isResolver(onValue))) {
    return Promise.prototype.then.call(this, onValue, onError);
  }
  if (combined) sourceFor(combined)?.parts.push(source);
  /** @type {Promise<unknown>} */
  const next = withoutReading(() => Promise.prototype.then.call(this, (value) => {
    if (!hasHandler) {
      carry(source, next);
      return value;
    }
    source.carriers.push(next);
    /** @type {unknown} */
    let result;
    const resolved = settledBy(() => (result = onValue(value)));
    if (resolved) carry(source, resolved);
    return result;
  }, onError));
  watchReading(next);
  return next;
}

/** @param {Promise<unknown>} promise It has no handler yet, so this one runs before the others. */
function watchReading(promise) {
  if (sources.has(promise)) return;
  /** @type {Source} */
  const source = { isHandled: false, carriers: [], parts: [] };
  sources.set(promise, source);
  unwatched(() => promise.then((value) => {
    source.value = value;
    carryParts(promise, source);
  }, () => {
    source.isHandled = true; // An event that has become an error is not followed further.
  }));
  Object.setPrototypeOf(promise, WATCHED);
}

/**
 * Returns whether `test` is true of the promise, or of one that has got its value.
 * @type {(promise: Promise<unknown>, test: (carrier: Promise<unknown>) => boolean) => boolean}
 */
function someCarrier(promise, test) {
  const reached = new Set([promise]);
  for (const each of reached) {
    if (test(each)) return true;
    for (const carrier of sources.get(each)?.carriers ?? []) reached.add(carrier);
  }
  return false;
}

/** @param {Promise<unknown>} promise */
function isRead(promise) {
  return someCarrier(promise, (each) => sources.get(each)?.isHandled ?? true);
}

/** @type {(promise: Promise<unknown>, other: Promise<unknown>) => boolean} */
function hasReached(promise, other) {
  return someCarrier(promise, (each) => each === other);
}

/**
 * Calls `resolve`, which is Promise.resolve. The result's next handler may belong to `combined`.
 * @param {any} value
 * @param {() => Promise<unknown>} resolve
 * @param {Promise<unknown> | undefined} combined
 */
function resolvePart(value, resolve, combined) {
  const part = sources.has(value) ? withoutReading(resolve) : resolve();
  if (part !== value) markRead(value);
  const isPlain = part.then === Promise.prototype.then || part.then === FOLLOWED.then;
  announced = isPlain ? undefined : { part, combined };
  return part;
}

module.exports = {
  hasReached, isRead, markRead, resolvePart, watchReading, whenRead, withoutReading,
};
